"""S3, Google Cloud Storage and Azure Blob Storage, through obstore.

If a request fails or hangs, obstore retries it a few times, so that one failed part does not fail a large upload.
Longer outages are left to the callers, which retry whole jobs and report the failure until a retry succeeds.

A bucket with Object Lock refuses uploads without a checksum. But some S3 servers refuse uploads that have a checksum,
and computing it costs CPU time. So uploads get a checksum only after the bucket has demanded one.
"""

from __future__ import annotations

import itertools
import json
import os
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from datetime import UTC, datetime, timedelta
from typing import Any, Final
from urllib.parse import urlsplit

import obstore
from obstore.store import AzureStore, GCSStore, S3Store

from protocol.wire import Buffer
from storage.remote.cloud_errors import first_line, translate
from storage.remote.credentials import AwsKeys, CredentialSource, choose_source, endpoint_of, only_variables_of
from storage.remote.errors import (
    ChecksumRequiredError,
    CorruptObjectError,
    InvalidKeyError,
    StoreAccessError,
    StoreError,
)
from storage.remote.idle_connections import MONITOR
from storage.remote.location import StoreLocation
from storage.remote.object_store import ObjectInfo

PART_BYTES: Final = 5 << 20
"""The part size of multipart uploads. This is the smallest size that S3 allows. Even at this size, any segment fits
within S3's limit of 10,000 parts."""
_PARTS_IN_FLIGHT: Final = 2
_SMALL_BYTES: Final = 64 << 10
"""Uploads up to this size use the short timeouts of ordinary requests. Such an upload is quick even on a slow link."""
_SLOWEST_BYTES_PER_SECOND: Final = 4 << 10
_KEYS_PER_REQUEST: Final = 1000
_RELOAD_KEYS_S: Final = 10
_GOOGLE_TYPES: Final = ("service_account", "authorized_user")
_SERVERS: Final = {"s3": "Amazon S3", "gs": "Google Cloud Storage", "az": "Azure Blob Storage"}

_Store = S3Store | GCSStore | AzureStore


class CloudStore:
    def __init__(self, location: StoreLocation) -> None:
        self._location = location
        self._prefix = location.prefix
        self._source = choose_source(location, os.environ)
        endpoint = endpoint_of(location, os.environ)
        self._server = endpoint or _SERVERS[location.scheme]
        self._attributes: dict[str, str] = {"Storage-Class": location.storage_class} if location.storage_class else {}
        self._endpoint = endpoint
        self._clients: dict[tuple[bool, bool], _Store] = {}
        self._needs_checksums = False
        self._store = self._client(is_for_large_bodies=False)

    def _client(self, *, is_for_large_bodies: bool) -> _Store:
        """Returns a cached obstore client.

        The client for large bodies has a long timeout, so that slow transfers can finish. `idle_connections.py` detects
        when such a transfer stalls.
        """
        has_checksums = self._needs_checksums
        if (key := (is_for_large_bodies, has_checksums)) not in self._clients:
            options = (_upload_options if is_for_large_bodies else _options)(self._location, self._endpoint)
            self._clients[key] = self._open(options | ({"checksum_algorithm": "SHA256"} if has_checksums else {}))
        return self._clients[key]

    def _open(self, options: dict[str, Any]) -> _Store:
        location = self._location
        try:
            with only_variables_of(self._source, location.scheme):
                return _OPENERS[location.scheme](location, self._endpoint, self._source, options)
        except StoreError:
            raise
        except Exception as error:
            raise StoreAccessError(f"{location}: {first_line(error)}") from None

    def put(self, key: str, parts: Iterable[Buffer]) -> int:
        source = _UploadSource(parts)
        head = source.read(PART_BYTES)
        try:
            with self._writing(f"write {key}", source.size) as store:
                # One request instead of the three of a multipart upload.
                is_small = source.is_exhausted
                obstore.put(
                    store,
                    self._prefix + key,
                    b"".join(head) if is_small else itertools.chain(_drain(head), source),
                    attributes=self._attributes,
                    use_multipart=not is_small,
                    chunk_size=PART_BYTES,
                    max_concurrency=_PARTS_IN_FLIGHT,
                )
        except StoreError:
            if source.error is not None:
                raise source.error from None
            raise
        return source.size

    def create(self, key: str, data: Buffer) -> None:
        with self._writing(f"create {key}", len(data)) as store:
            obstore.put(store, self._prefix + key, data, attributes=self._attributes, mode="create")

    def get(self, key: str) -> bytes:
        with self._translating(f"read {key}"):
            return obstore.get(self._store, self._prefix + key).bytes().to_bytes()

    def get_range(self, key: str, position: int, size: int) -> Buffer:
        data = self.get_at_most(key, position, size)
        if len(data) != size:
            raise CorruptObjectError(f"{self._location}: {key} ends before byte {position + size}")
        return data

    def get_at_most(self, key: str, position: int, size: int) -> Buffer:
        if not size:
            return b""
        with self._translating(f"read {key}"):
            return memoryview(obstore.get_range(self._store, self._prefix + key, start=position, length=size))

    def list(self, prefix: str = "", start_after: str = "") -> Iterator[ObjectInfo]:
        # obstore lists only whole folders.
        wanted = self._prefix + prefix
        folder = wanted.rpartition("/")[0] or None
        offset = self._prefix + start_after.rstrip("/") if start_after else None
        with self._translating("list objects"):
            for page in obstore.list(self._store, folder, offset=offset, chunk_size=_KEYS_PER_REQUEST):
                for each in page:
                    key = each["path"][len(self._prefix) :]
                    if each["path"].startswith(wanted) and key > start_after:
                        yield ObjectInfo(key, each["size"], int(each["last_modified"].timestamp() * 1000))

    def delete(self, keys: Iterable[str]) -> None:
        # One request per key, because not every S3 server has bulk deletion, and Azure's fails for a missing key.
        for key in keys:
            with suppress(InvalidKeyError), self._translating(f"delete {key}"):
                try:
                    obstore.delete(self._store, self._prefix + key)
                except FileNotFoundError as error:
                    if "NoSuchBucket" in str(error) or "ContainerNotFound" in str(error):
                        raise

    def copy(self, source: str, target: str) -> None:
        with self._translating(f"copy {source}"):
            obstore.copy(self._store, self._prefix + source, self._prefix + target)

    @contextmanager
    def _writing(self, action: str, size: int) -> Iterator[_Store]:
        is_large = size > _SMALL_BYTES
        store = self._client(is_for_large_bodies=is_large)
        try:
            with self._translating(action), MONITOR.watching(self._location.timeout_s) if is_large else nullcontext():
                yield store
        except ChecksumRequiredError:
            self._needs_checksums = True
            raise

    @contextmanager
    def _translating(self, action: str) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            if self._source.load_aws_keys is not None:
                self._source.load_aws_keys()  # If the file is the cause, its own error is the clearest.
            raise translate(error, self._location, action, self._source.name, self._server) from None


class _UploadSource:
    """Wraps the iterator of an upload's parts, and counts their bytes.

    It also saves any exception that the iterator raises, because obstore would wrap that exception in an error of its
    own.
    """

    def __init__(self, parts: Iterable[Buffer]) -> None:
        self._parts = iter(parts)
        self.size = 0
        self.is_exhausted = False
        self.error: Exception | None = None

    def __iter__(self) -> _UploadSource:
        return self

    def __next__(self) -> Buffer:
        try:
            part = next(self._parts)
        except StopIteration:
            self.is_exhausted = True
            raise
        except Exception as error:
            self.error = error
            raise
        self.size += len(part)
        return part

    def read(self, size: int) -> list[Buffer]:
        """Returns the next parts of the upload. Parts are taken until they add up to more than `size` bytes, or until
        none are left.
        """
        parts = []
        for part in self:
            parts.append(part)
            if self.size > size:
                break
        return parts


def _drain(parts: list[Buffer]) -> Iterator[Buffer]:
    """Yields the parts and removes each from the list, so that the parts do not stay in memory for the whole upload."""
    while parts:
        yield parts.pop(0)


def _options(location: StoreLocation, endpoint: str | None) -> dict[str, Any]:
    silence = timedelta(seconds=location.timeout_s)
    return {
        "client_options": {
            "allow_http": endpoint is not None and endpoint.startswith("http://"),
            "allow_invalid_certificates": not location.verify_certificate,
            "connect_timeout": min(silence, timedelta(seconds=5)),
            "read_timeout": silence,
            # A slow transfer must finish as long as bytes arrive.
            "timeout": timedelta(hours=1),
        },
        "retry_config": {
            "backoff": {"init_backoff": timedelta(milliseconds=100), "max_backoff": timedelta(seconds=2), "base": 2},
            "max_retries": 4,
            # It must exceed the timeout, or a request that hangs is never repeated.
            "retry_timeout": 1.5 * silence,
        },
    }


def _upload_options(location: StoreLocation, endpoint: str | None) -> dict[str, Any]:
    options = _options(location, endpoint)
    longest = timedelta(seconds=location.timeout_s + PART_BYTES / _SLOWEST_BYTES_PER_SECOND)
    options["client_options"]["read_timeout"] = longest
    # A part that finally fails restarts its whole segment.
    options["retry_config"] |= {"max_retries": 8, "retry_timeout": longest}
    return options


def _present(**values: object) -> Any:
    return {name: value for name, value in values.items() if value is not None}


def _open_s3(location: StoreLocation, endpoint: str | None, source: CredentialSource, options: Any) -> S3Store:
    path_style = location.path_style
    if path_style is None:
        path_style = endpoint is not None or "." in location.bucket
    url = endpoint and endpoint.rstrip("/")
    if url is not None and not path_style:
        # obstore expects the bucket in the endpoint's host name already.
        parts = urlsplit(url)
        url = parts._replace(netloc=f"{location.bucket}.{parts.netloc}").geturl()
    config = _present(
        endpoint=url,
        aws_endpoint_url_s3=url,
        region=location.region,
        virtual_hosted_style_request=not path_style,
        disable_bulk_delete=True,
        # TLS protects the payload already, and hashing it would double the CPU time of an upload.
        unsigned_payload=url is None or url.startswith("https://"),
    )
    provider = None
    if source.load_aws_keys is not None:
        source.load_aws_keys()
        provider = _KeyProvider(source.load_aws_keys)
    return S3Store(location.bucket, config=config, credential_provider=provider, **options)


class _KeyProvider:
    """Supplies AWS access keys to the obstore library. The keys get a short expiry time, so that obstore asks again
    soon and a changed credentials file takes effect.
    """

    refresh_threshold: Final = timedelta(0)

    def __init__(self, load: Callable[[], AwsKeys]) -> None:
        self._load = load

    def __call__(self) -> Any:
        return {**self._load()._asdict(), "expires_at": datetime.fromtimestamp(time.time() + _RELOAD_KEYS_S, UTC)}


def _open_gcs(location: StoreLocation, endpoint: str | None, source: CredentialSource, options: Any) -> GCSStore:
    config = _present(base_url=endpoint and endpoint.rstrip("/"), bearer_token=location.token)
    path = source.google_file
    if location.secret_key is not None:
        config["service_account_key"] = location.secret_key
    elif path is not None and "access_token" in (credentials := _read_json(path)):
        options["credential_provider"] = _TokenFileProvider(path)
    elif path is not None and credentials.get("type", _GOOGLE_TYPES[0]) not in _GOOGLE_TYPES:
        raise StoreAccessError(
            f"{path} has credentials of the type {credentials['type']}, which is not supported; use the key of a "
            "service account, or a file with an access_token that another program keeps fresh"
        )
    elif path is not None:
        config["application_credentials"] = path
    return GCSStore(location.bucket, config=config, **options)


class _TokenFileProvider:
    """Reads a Google access token from a file that another program keeps fresh."""

    refresh_threshold: Final = timedelta(0)

    def __init__(self, path: str) -> None:
        self._path = path

    def __call__(self) -> Any:
        expires_at = datetime.fromtimestamp(time.time() + _RELOAD_KEYS_S, UTC)
        return {"token": _read_json(self._path)["access_token"], "expires_at": expires_at}


def _read_json(path: str) -> Any:
    try:
        with open(path, "rb") as file:
            fields = json.load(file)
    except OSError as error:
        raise StoreAccessError(f"cannot read the credentials in {path}: {error.strerror}") from None
    except ValueError:
        raise StoreAccessError(f"the credentials file {path} is not JSON") from None
    if not isinstance(fields, dict):
        raise StoreAccessError(f"the credentials file {path} is not a JSON object")
    return fields


def _open_azure(location: StoreLocation, endpoint: str | None, source: CredentialSource, options: Any) -> AzureStore:
    if location.account is None and not os.environ.get("AZURE_STORAGE_ACCOUNT_NAME"):
        raise StoreAccessError(f"{location}: set the storage account with ?account= or AZURE_STORAGE_ACCOUNT_NAME")
    config = _present(
        endpoint=endpoint, account_name=location.account, account_key=location.secret_key, sas_key=location.token
    )
    return AzureStore(location.bucket, config=config, **options)


_OPENERS: Final[dict[str, Callable[[StoreLocation, str | None, CredentialSource, Any], _Store]]] = {
    "s3": _open_s3,
    "gs": _open_gcs,
    "az": _open_azure,
}
