"""Turns `barnabas.tiered.url` and Aiven's `rsm.config.*` keys into a store location, a format and cache limits.

Incomplete credentials, such as a key id without a secret key, are an error. An AWS credentials file is read again every
10 seconds.

Credentials for S3 should allow listing the bucket. Otherwise S3 reports a missing object as "access denied" instead of
"not found".
"""

from __future__ import annotations

import math
import os
import resource
from dataclasses import replace
from typing import Any, Final, NamedTuple

from broker.environment.errors import StartupError
from broker.tiering.download_cache import CacheLimits
from config.node_config import NodeConfig
from config.tiered_storage import BACKENDS, TIERED_URL, PluginSettings
from storage.remote.errors import InvalidLocationError
from storage.remote.location import StoreLocation, parse_url
from storage.remote.segment_format import KeyPair, SegmentFormat

_BLOCK_BYTES_MAX: Final = 1 << 20
"""The maximum size of a cache block. It equals a consumer's usual fetch limit per partition.

Larger blocks would slow down uncached reads, which wait for a whole block. They would also use more of the cache, since
each partition that is being read keeps one block.
"""
_BLOCKS_MIN: Final = 16
"""The remote segment cache must have room for at least this many blocks. A small cache uses smaller blocks to reach
this number.
"""
_CACHE_BYTES_MIN: Final = 8192
_CACHE_FILES_MIN: Final = 256
_INDEX_CACHE_ENTRIES: Final = 4096


class StoreSettings(NamedTuple):
    node_id: int
    location: StoreLocation
    masks_prefix: bool
    format: SegmentFormat
    key_pairs: tuple[KeyPair, ...]
    upload_bytes_per_second: int | None
    custom_metadata_fields: frozenset[str]
    cache_path: str | None
    block_bytes: int
    read_ahead_bytes: int
    block_cache: CacheLimits
    index_cache: CacheLimits

    def mask(self, message: str) -> str:
        """Returns the message with the store's key prefix hidden, if `key.prefix.mask` is set."""
        prefix = self.location.prefix.rstrip("/")
        return message.replace(f"/{prefix}", "/<prefix>") if self.masks_prefix and prefix else message


def store_settings(config: NodeConfig) -> StoreSettings:
    """Builds the settings of the tiered store from the node's configuration. Raises StartupError if they are
    invalid.
    """
    plugin = PluginSettings(config)
    key_pairs = tuple(KeyPair(name, *map(os.path.abspath, files)) for name, files in plugin.key_pairs().items())
    active = plugin["encryption.key.pair.id"] if plugin["encryption.enabled"] else None
    cache_bytes = _unlimited_if_negative(plugin["fetch.chunk.cache.size"])
    cache_path = plugin["fetch.chunk.cache.path"]
    return StoreSettings(
        node_id=config.node_id,
        location=tiered_location(config),
        masks_prefix=plugin["key.prefix.mask"],
        format=SegmentFormat(
            chunk_bytes=plugin["chunk.size"],
            compresses=plugin["compression.enabled"],
            skips_compressed_segments=plugin["compression.heuristic.enabled"],
            key_pair=next((each for each in key_pairs if each.id == active), None),
        ),
        key_pairs=key_pairs,
        upload_bytes_per_second=plugin["upload.rate.limit.bytes.per.second"],
        custom_metadata_fields=frozenset(plugin["custom.metadata.fields.include"]),
        cache_path=cache_path and os.path.abspath(cache_path),
        block_bytes=_block_bytes(cache_bytes),
        read_ahead_bytes=plugin["fetch.chunk.cache.prefetch.max.size"],
        block_cache=CacheLimits(
            cache_bytes, _max_cache_files(cache_bytes), _seconds(plugin["fetch.chunk.cache.retention.ms"])
        ),
        index_cache=CacheLimits(
            _unlimited_if_negative(plugin["fetch.indexes.cache.size"]),
            _INDEX_CACHE_ENTRIES,
            _seconds(plugin["fetch.indexes.cache.retention.ms"]),
        ),
    )


def _block_bytes(cache_bytes: int) -> int:
    """Returns the block size for a cache of `cache_bytes` bytes.

    The blocks are made small enough for `_BLOCKS_MIN` of them to fit in the cache.

    A cache below `_CACHE_BYTES_MIN` is too small to be useful with any block size. For such a cache, the result is
    `_BLOCK_BYTES_MAX`, because large blocks need the fewest requests to the store.
    """
    return _BLOCK_BYTES_MAX if cache_bytes < _CACHE_BYTES_MIN else min(_BLOCK_BYTES_MAX, cache_bytes // _BLOCKS_MIN)


def _unlimited_if_negative(size: int) -> int:
    return size if size >= 0 else 1 << 62


def _seconds(milliseconds: int) -> float:
    return milliseconds / 1000 if milliseconds >= 0 else math.inf


def _max_cache_files(cache_bytes: int) -> int:
    """Returns the maximum number of cached blocks. The number is limited because each block takes a file descriptor,
    and most descriptors are needed for logs and connections.
    """
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    wanted = max(_CACHE_FILES_MIN, cache_bytes // _BLOCK_BYTES_MAX)
    return wanted if limit == resource.RLIM_INFINITY else min(wanted, limit // 8)


def tiered_location(config: NodeConfig) -> StoreLocation:
    """Returns the location of the object store for tiered storage. Raises StartupError if its settings are invalid."""
    plugin, url = PluginSettings(config), config.barnabas_tiered_url
    try:
        location = parse_url(url) if url else _plugin_location(plugin)
        options = {} if location.scheme == "file" else _OPTIONS[location.scheme](plugin)
        # The URL's own options win.
        unset = StoreLocation(location.scheme, location.bucket)
        return replace(
            location,
            **{
                name: value
                for name, value in options.items()
                if value is not None and getattr(location, name) == getattr(unset, name)
            },
        )
    except InvalidLocationError as error:
        source = f"{TIERED_URL}{config.describe_source(TIERED_URL)}" if url else f"{plugin.prefix}*"
        raise StartupError(f"{source}: {error}") from None


def _plugin_location(plugin: PluginSettings) -> StoreLocation:
    scheme, bucket_key = BACKENDS[plugin["storage.backend.class"]]
    bucket = plugin[bucket_key]
    return StoreLocation(scheme, os.path.abspath(bucket) if scheme == "file" else bucket, plugin["key.prefix"])


def _s3_options(plugin: PluginSettings) -> dict[str, Any]:
    timeout_ms = plugin["storage.s3.api.call.attempt.timeout"] or plugin["storage.s3.api.call.timeout"]
    storage_class = plugin["storage.s3.storage.class"]
    return {
        "endpoint": plugin["storage.s3.endpoint.url"],
        "region": plugin["storage.s3.region"],
        "path_style": plugin["storage.s3.path.style.access.enabled"],
        "storage_class": None if storage_class == "STANDARD" else storage_class,
        "timeout_s": timeout_ms and min(timeout_ms / 1000, 3600),
        "verify_certificate": plugin["storage.aws.certificate.check.enabled"],
        "credentials_file": plugin["storage.aws.credentials.file"],
        "instance_credentials": (plugin["storage.aws.credentials.provider.class"] or "").endswith(
            ".InstanceProfileCredentialsProvider"
        ),
        "access_key_id": plugin["storage.aws.access.key.id"],
        "secret_key": plugin["storage.aws.secret.access.key"],
        "token": plugin["storage.aws.session.token"],
    }


def _gcs_options(plugin: PluginSettings) -> dict[str, Any]:
    return {
        "endpoint": plugin["storage.gcs.endpoint.url"],
        "credentials_file": plugin["storage.gcs.credentials.path"],
        "secret_key": plugin["storage.gcs.credentials.json"],
        "instance_credentials": plugin["storage.gcs.credentials.default"],
    }


def _azure_options(plugin: PluginSettings) -> dict[str, Any]:
    pairs = (part.partition("=") for part in (plugin["storage.azure.connection.string"] or "").split(";"))
    parts = {name.strip().lower(): value.strip() for name, _, value in pairs}
    account = plugin["storage.azure.account.name"] or parts.get("accountname")
    endpoint = plugin["storage.azure.endpoint.url"] or parts.get("blobendpoint")
    if endpoint is None and account and "endpointsuffix" in parts:
        endpoint = f"{parts.get('defaultendpointsprotocol', 'https')}://{account}.blob.{parts['endpointsuffix']}"
    if account is None and endpoint is not None:
        account = endpoint.partition("://")[2].partition(".")[0]
    return {
        "endpoint": endpoint,
        "account": account,
        "secret_key": plugin["storage.azure.account.key"] or parts.get("accountkey"),
        "token": plugin["storage.azure.sas.token"] or parts.get("sharedaccesssignature"),
    }


_OPTIONS: Final = {"s3": _s3_options, "gs": _gcs_options, "az": _azure_options}
