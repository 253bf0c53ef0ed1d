"""Finalizes a running cluster's migration from ZooKeeper. The nodes may then write data that old brokers cannot read.

Some features were kept at level 0 to allow a rollback. They are now raised to the default levels of a new cluster. Each
node replaces its old meta.properties automatically (broker/node/migrated_identity.py).
"""

from __future__ import annotations

from collections.abc import Callable

from client.client import CONTROLLER, Client
from client.configs import BROKER, Resource, alter_configs, describe_configs
from client.errors import check
from config.zookeeper import COMPATIBLE_RELEASE
from protocol.features import FEATURES, KRAFT_VERSION, LATEST_METADATA_VERSION
from protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from protocol.messages.update_features import UpdateFeaturesRequest, UpdateFeaturesResponse
from zookeeper.migration.errors import MigrationError

ALL_BROKERS = Resource(BROKER, "")
UPGRADE = 1


def finalize(client: Client, echo: Callable[[str], None]) -> None:
    """Makes a migration final, so that it can no longer be rolled back.

    The features that were kept at level 0 for the old brokers are upgraded.

    Raises ClientError, or MigrationError if there is nothing to finalize.
    """
    settings = {entry.name: entry.value for entry in describe_configs(client, [ALL_BROKERS])[ALL_BROKERS]}
    levels = _finalized_features(client)
    wanted = {
        feature.name: feature.default_level(LATEST_METADATA_VERSION)
        for feature in FEATURES.values()
        if feature.name != KRAFT_VERSION
    }
    raised = {name: level for name, level in wanted.items() if level > levels.get(name, 0)}
    if COMPATIBLE_RELEASE not in settings and not raised:
        raise MigrationError(
            "nothing to finalize: the migration is already final, or the cluster was never migrated from ZooKeeper"
        )
    if COMPATIBLE_RELEASE in settings:
        alter_configs(client, ALL_BROKERS, {}, [COMPATIBLE_RELEASE])
        echo("The migration is final. ZooKeeper can be turned off, if no other program uses it.")
    if raised:
        client.retry(lambda: _raise(client, raised))
        echo(f"raised: {', '.join(f'{name} to {level}' for name, level in raised.items())}")


def _finalized_features(client: Client) -> dict[str, int]:
    request = ApiVersionsRequest(client_software_name="barnabas", client_software_version="1")
    response = client.retry(lambda: client.ask(request, ApiVersionsResponse))
    return {feature.name: feature.max_version_level for feature in response.finalized_features}


def _raise(client: Client, levels: dict[str, int]) -> None:
    updates = [
        UpdateFeaturesRequest.FeatureUpdateKey(feature=name, max_version_level=level, upgrade_type=UPGRADE)
        for name, level in levels.items()
    ]
    response = client.ask(UpdateFeaturesRequest(feature_updates=updates), UpdateFeaturesResponse, CONTROLLER)
    check(response.error_code, response.error_message)
