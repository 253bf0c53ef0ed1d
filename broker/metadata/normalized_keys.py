"""The cluster's choice of whether its REST proxies normalize JSON keys.

Normalizing changes the bytes of some keys, and thereby their partitions. So only a new cluster turns it on, with a
cluster-wide setting among its first metadata records. That setting travels with the metadata, into backups and adopted
data. A cluster without it keeps its keys as they are.

It is not `gateway.rest.normalize.keys` itself, because release 0.9.0 reports a stored value of that key as unusable.
That release and Apache Kafka accept a key that they do not know, and keep it.
"""

from __future__ import annotations

from broker.metadata.bootstrap import BootstrapMetadata
from broker.metadata.image import CLUSTER_DEFAULT, MetadataImage
from config.node_config import NodeConfig
from protocol.extensions.gateway_status import NORMALIZED_KEYS_KEY
from protocol.metadata.configs import ConfigRecord


def with_choice(bootstrap: BootstrapMetadata, config: NodeConfig) -> BootstrapMetadata:
    """Adds the choice to the records with which a controller would begin a new cluster."""
    if config.gateway_rest_normalize_keys is False:
        return bootstrap
    record = ConfigRecord(
        resource_type=CLUSTER_DEFAULT.type, resource_name=CLUSTER_DEFAULT.name, name=NORMALIZED_KEYS_KEY, value="true"
    )
    return bootstrap._replace(records=[*bootstrap.records, (record, 0)])


def has_choice(image: MetadataImage) -> bool:
    return NORMALIZED_KEYS_KEY in image.configs.of_cluster()


def normalizes_keys(config: NodeConfig, image: MetadataImage) -> bool:
    """Whether this node's proxy normalizes keys. The node's own setting overrides the cluster's choice."""
    own = config.gateway_rest_normalize_keys
    return has_choice(image) if own is None else own
