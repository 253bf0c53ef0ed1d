"""The settings that select the object store for tiered storage: `barnabas.tiered.url`, and the keys of Aiven's tiered
storage plug-in for Kafka.

The plug-in's keys begin with the prefix in `remote.log.storage.manager.impl.prefix`, normally `rsm.config.`. They have
the same meaning as when the plug-in runs in Apache Kafka. If `barnabas.tiered.url` is set, it replaces the plug-in's
keys that name the object store, and the plug-in's other keys still apply.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from typing import TYPE_CHECKING, Any, Final

from config.definition import ConfigError, ConfigKey
from config.keys import parse_table

if TYPE_CHECKING:
    from config.node_config import NodeConfig

TIERED_URL: Final = "barnabas.tiered.url"
SYSTEM_ENABLE: Final = "remote.log.storage.system.enable"
DEFAULT_PREFIX: Final = "rsm.config."
AIVEN_PLUGIN: Final = "io.aiven.kafka.tieredstorage.RemoteStorageManager"
BACKENDS: Final = {
    "io.aiven.kafka.tieredstorage.storage.s3.S3Storage": ("s3", "storage.s3.bucket.name"),
    "io.aiven.kafka.tieredstorage.storage.gcs.GcsStorage": ("gs", "storage.gcs.bucket.name"),
    "io.aiven.kafka.tieredstorage.storage.azure.AzureBlobStorage": ("az", "storage.azure.container.name"),
    "io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage": ("file", "storage.root"),
}
"""Maps each storage class of Aiven's plug-in to a pair: its URL scheme, and the name of its bucket setting."""
_TOPIC_BASED_METADATA: Final = "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"
_KEY_PAIR_FILE: Final = r"encryption\.key\.pairs\..+\.(public|private)\.key\.file"

PLUGIN_TABLE: Final = """
# Objects
key.prefix | STRING |  |  | HIGH | effect
    The start of every object's key, usually with a final slash. Segments under an earlier prefix are no longer found.
key.prefix.mask | BOOLEAN | false |  | LOW | effect
    Whether messages hide the prefix.
chunk.size | INT | 4194304 | [1,...,1073741823] | HIGH | effect
    The unit of compression and encryption in new segments, in bytes.
compression.enabled | BOOLEAN | false |  | HIGH | effect
    Whether new segments are compressed with zstd.
compression.heuristic.enabled | BOOLEAN | false |  | HIGH | effect
    Whether a segment stays uncompressed if its first batch is compressed.
encryption.enabled | BOOLEAN | false |  | HIGH | effect
    Whether new segments and their indexes are encrypted.
encryption.key.pair.id | STRING | null | non-empty string | HIGH | effect
    The RSA key pair for new segments.
encryption.key.pairs | LIST |  |  | HIGH | effect
    The ids of all key pairs that segments are encrypted with.
encryption.key.pairs.ID.public.key.file | STRING | null | non-empty string | HIGH | effect
    The PEM file of a pair's public key.
encryption.key.pairs.ID.private.key.file | STRING | null | non-empty string | HIGH | effect
    The PEM file of a pair's private key.
upload.rate.limit.bytes.per.second | INT | null | [1048576,...,1000000000] | MEDIUM | effect
    The broker's limit for uploads.
custom.metadata.fields.include | LIST |  | [REMOTE_SIZE, OBJECT_PREFIX, OBJECT_KEY] | LOW | effect
    Extra fields for a segment's record in __remote_log_metadata.
segment.format | STRING | kafka | [kafka] | MEDIUM | effect
    The format of the objects; iceberg is not supported.

# Caches
fetch.chunk.cache.size | LONG | 1073741824 | [-1,...] | MEDIUM | effect
    The size of the disk cache in bytes. It never takes more than a quarter of the free space.
fetch.chunk.cache.path | STRING | null | non-empty string | MEDIUM | effect
    A folder on the disk for the cache; by default a log directory.
fetch.chunk.cache.prefetch.max.size | INT | 8388608 | [0,...] | MEDIUM | effect
    How many bytes are downloaded ahead of a consumer.
fetch.chunk.cache.retention.ms | LONG | 600000 | [-1,...] | MEDIUM | effect
    How long unused data stays in the disk cache.
fetch.indexes.cache.size | LONG | 33554432 | [-1,...] | MEDIUM | effect
    The memory for the indexes and manifests of remote segments, in bytes.
fetch.indexes.cache.retention.ms | LONG | 600000 | [-1,...] | MEDIUM | effect
    How long an unused index stays in memory.

# Stores
storage.backend.class | CLASS | null |  | HIGH | effect
    Aiven's S3Storage, GcsStorage, AzureBlobStorage or FileSystemStorage, with its package.
storage.root | STRING | null | non-empty string | HIGH | effect
    The folder of FileSystemStorage, which must exist.
storage.s3.bucket.name | STRING | null | non-empty string | HIGH | effect
    The S3 bucket.
storage.s3.region | STRING | null | non-empty string | MEDIUM | effect
    The bucket's region; by default AWS_REGION, or us-east-1.
storage.s3.endpoint.url | STRING | null |  | LOW | effect
    The URL of a server other than Amazon's.
storage.s3.path.style.access.enabled | BOOLEAN | null |  | LOW | effect
    Whether the bucket is in the path instead of the host name; by default it is with a custom endpoint.
storage.s3.storage.class | STRING | STANDARD | non-empty string | LOW | effect
    The storage class of new objects.
storage.s3.api.call.attempt.timeout | LONG | null | [1,...] | LOW | effect
    How long the server may be silent during a request, in milliseconds; by default 30 seconds.
storage.s3.api.call.timeout | LONG | null | [1,...] | LOW | effect
    The same, if the key above is not set.
storage.aws.access.key.id | PASSWORD | null | non-empty string | MEDIUM | effect
    The access key id.
storage.aws.secret.access.key | PASSWORD | null | non-empty string | MEDIUM | effect
    The secret access key.
storage.aws.session.token | PASSWORD | null | non-empty string | MEDIUM | effect
    The session token of temporary credentials.
storage.aws.credentials.file | STRING | null | non-empty string | MEDIUM | effect
    A properties file with the three keys above. Changes take effect within seconds.
storage.aws.credentials.provider.class | CLASS | null |  | LOW | effect
    A provider of the AWS SDK. All of them mean the usual order of credential sources; other classes are rejected.
storage.aws.certificate.check.enabled | BOOLEAN | true |  | LOW | effect
    Whether the server's TLS certificate is verified.
storage.gcs.bucket.name | STRING | null | non-empty string | HIGH | effect
    The Google Cloud Storage bucket.
storage.gcs.endpoint.url | STRING | null |  | LOW | effect
    The URL of a server other than Google's.
storage.gcs.credentials.default | BOOLEAN | null |  | MEDIUM | effect
    Whether the application default credentials are used; they are unless one of the next two keys is set.
storage.gcs.credentials.json | PASSWORD | null | non-empty string | MEDIUM | effect
    The JSON of a service account.
storage.gcs.credentials.path | STRING | null | non-empty string | MEDIUM | effect
    A credentials file, or a JSON file with an access_token.
storage.azure.container.name | STRING | null | non-empty string | HIGH | effect
    The Azure container.
storage.azure.account.name | STRING | null | non-empty string | HIGH | effect
    The storage account.
storage.azure.account.key | PASSWORD | null | non-empty string | MEDIUM | effect
    The account's key.
storage.azure.sas.token | PASSWORD | null | non-empty string | MEDIUM | effect
    A shared access signature.
storage.azure.connection.string | PASSWORD | null | non-empty string | MEDIUM | effect
    A connection string, instead of the account, its key and the endpoint.
storage.azure.endpoint.url | STRING | null |  | LOW | effect
    The URL of a server other than Azure's.
"""

TUNING_KEYS: Final = (
    "fetch.chunk.cache.class",
    "fetch.chunk.cache.get.timeout.ms",
    "fetch.chunk.cache.thread.pool.size",
    "fetch.indexes.cache.get.timeout.ms",
    "fetch.indexes.cache.thread.pool.size",
    "fetch.manifest.cache.get.timeout.ms",
    "fetch.manifest.cache.retention.ms",
    "fetch.manifest.cache.size",
    "fetch.manifest.cache.thread.pool.size",
    "metrics.num.samples",
    "metrics.recording.level",
    "metrics.sample.window.ms",
    "storage.aws.checksum.check.enabled",
    "storage.azure.upload.block.size",
    "storage.gcs.resumable.upload.chunk.size",
    "storage.overwrite.enabled",
    "storage.s3.legacy.md5.plugin.enabled",
    "storage.s3.multipart.upload.part.size",
)
"""The settings that only tune the Java code of Aiven's plug-in, and have no effect here."""


@cache
def plugin_keys() -> dict[str, ConfigKey]:
    """Returns the setting definitions for Aiven's tiered storage plug-in, by name. The names omit the prefix.

    The definitions are parsed on first use. So a node without such settings never parses them.
    """
    tuning = "".join(f"{name} | STRING | null |  | LOW | none\n    It tunes Aiven's plug-in.\n" for name in TUNING_KEYS)
    return parse_table(PLUGIN_TABLE + tuning, "read-only")


def find_plugin_key(name: str, prefix: str = DEFAULT_PREFIX) -> ConfigKey | None:
    if not name.startswith(prefix):
        return None
    short_name = name.removeprefix(prefix)
    if match := re.fullmatch(_KEY_PAIR_FILE, short_name):
        short_name = f"encryption.key.pairs.ID.{match[1]}.key.file"
    key = plugin_keys().get(short_name)
    return key and key._replace(name=name)


class PluginSettings:
    """Gives typed access to the settings of Aiven's tiered storage plug-in. Names omit the `rsm.config.` prefix."""

    def __init__(self, config: NodeConfig) -> None:
        self.prefix = config.remote_log_storage_manager_impl_prefix
        self._texts = config.original

    def __getitem__(self, name: str) -> Any:
        key, text = find_plugin_key(self.prefix + name, self.prefix), self._texts.get(self.prefix + name)
        assert key is not None, name
        return key.default if text is None else key.parse(text)

    def key_pairs(self) -> dict[str, tuple[str, str]]:
        """Returns the encryption key pairs by id, each as (path of the public key, path of the private key)."""
        return {
            name: (self[f"{key}.public.key.file"], self[f"{key}.private.key.file"])
            for name in self["encryption.key.pairs"]
            for key in [f"encryption.key.pairs.{name}"]
        }


def is_requested(config: NodeConfig) -> bool:
    """Whether the settings ask for tiered storage.

    Setting `barnabas.tiered.url` is enough to ask for it, unless `remote.log.storage.system.enable` is explicitly
    false.
    """
    if SYSTEM_ENABLE in config.original:
        return config.remote_log_storage_system_enable
    return bool(config.barnabas_tiered_url)


def refusal(config: NodeConfig) -> str | None:
    """Returns why the tiered storage that the settings ask for would not work, or None if there is no problem."""
    if not is_requested(config):
        return None
    plugin = config.remote_log_storage_manager_class_name
    # A controller only validates the settings of topics, and needs no store.
    if config.is_broker and not config.barnabas_tiered_url and plugin != AIVEN_PLUGIN:
        cause = f"{plugin} is not supported" if plugin else "no store is configured"
        return f"{cause}: nothing would be copied. Set {TIERED_URL}, or use the settings of {AIVEN_PLUGIN}"
    if config.is_broker and config.remote_log_metadata_manager_class_name != _TOPIC_BASED_METADATA:
        return "Java classes are not loaded: the segments that remote.log.metadata.manager.class.name knows are missing"
    return "nothing is copied to remote storage" if SYSTEM_ENABLE in config.insecure_ignore else None


def problems(config: NodeConfig) -> Iterator[str]:
    if not config.is_broker or not is_requested(config) or refusal(config):
        return
    plugin = PluginSettings(config)
    invalid = list(_invalid_values(config, plugin.prefix))
    yield from invalid or (*_store_problems(config, plugin), *_key_problems(plugin))


def _invalid_values(config: NodeConfig, prefix: str) -> Iterator[str]:
    for name, text in config.original.items():
        if (key := find_plugin_key(name, prefix)) is not None:
            try:
                key.parse(text)
            except ConfigError as error:
                yield f"{error}{config.describe_source(name)}"


def _store_problems(config: NodeConfig, plugin: PluginSettings) -> Iterator[str]:
    prefix, backend = plugin.prefix, plugin["storage.backend.class"]
    if config.barnabas_tiered_url:
        for name in ("storage.backend.class", "key.prefix", *(bucket_key for _, bucket_key in BACKENDS.values())):
            if plugin[name]:
                yield f"{TIERED_URL} and {prefix}{name} both name the store: set only one of them"
    elif backend not in BACKENDS:
        yield f"{prefix}storage.backend.class must be one of {', '.join(BACKENDS)}"
    elif plugin[BACKENDS[backend][1]] is None:
        yield f"{prefix}{BACKENDS[backend][1]} is not set, and has no default"
    if (plugin["storage.aws.access.key.id"] is None) != (plugin["storage.aws.secret.access.key"] is None):
        yield f"{prefix}storage.aws.access.key.id and {prefix}storage.aws.secret.access.key must be set together"
    provider = plugin["storage.aws.credentials.provider.class"]
    if provider and not provider.startswith("software.amazon.awssdk."):
        yield f"{prefix}storage.aws.credentials.provider.class: Java classes such as {provider} are not loaded"


def _key_problems(plugin: PluginSettings) -> Iterator[str]:
    prefix, key_pairs = plugin.prefix, plugin.key_pairs()
    for name, files in key_pairs.items():
        for kind, file in zip(("public", "private"), files, strict=True):
            if file is None:
                yield f"{prefix}encryption.key.pairs.{name}.{kind}.key.file is not set, and has no default"
    if plugin["encryption.enabled"] and plugin["encryption.key.pair.id"] not in key_pairs:
        yield f"{prefix}encryption.key.pair.id must be one of the ids in {prefix}encryption.key.pairs"
