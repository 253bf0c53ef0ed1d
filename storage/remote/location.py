"""The address of an object store, with the options and credentials for that store. A `StoreLocation` can be pickled and
hashed.
"""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from typing import Any, Final
from urllib.parse import parse_qsl, unquote, urlsplit

from storage.remote.errors import InvalidLocationError

_URL_OPTIONS: Final = {
    "s3": ("endpoint", "region", "path_style", "profile", "credentials_file", "instance_credentials", "storage_class"),
    "gs": ("endpoint", "credentials_file", "instance_credentials"),
    "az": ("endpoint", "account", "instance_credentials"),
    "file": (),
}
_BOOLEAN_OPTIONS: Final = ("path_style", "instance_credentials")
_EXAMPLES: Final = "s3://bucket/prefix, gs://bucket/prefix, az://container/prefix or file:///folder"


@dataclass(frozen=True, slots=True)
class StoreLocation:
    scheme: str
    """`s3`, `gs`, `az` or `file`."""
    bucket: str
    """The name of the bucket or Azure container. For a `file://` store, the absolute path of its folder."""
    prefix: str = ""
    """The prefix of every object key in the store. No separator is added after it. A prefix from a URL ends with a
    slash.
    """
    endpoint: str | None = None
    region: str | None = None
    path_style: bool | None = None
    """Whether the bucket is in the path instead of the host name.

    The default is True with a custom endpoint, or if the bucket's name contains a dot.
    """
    storage_class: str | None = None
    verify_certificate: bool = True
    timeout_s: float = 30.0
    """How long a request may wait without any data from the server."""
    profile: str | None = None
    credentials_file: str | None = None
    instance_credentials: bool = False
    """Whether to ask the cloud's metadata service for credentials even though a custom endpoint is configured."""
    account: str | None = None
    """The Azure storage account."""
    access_key_id: str | None = field(default=None, repr=False)
    secret_key: str | None = field(default=None, repr=False)
    """The S3 secret access key, the Azure account key, or a Google service account's JSON."""
    token: str | None = field(default=None, repr=False)
    """The session token of S3, the SAS token of Azure, or a Google access token."""

    def __post_init__(self) -> None:
        *folders, _ = self.prefix.split("/")
        if any(folder in ("", ".", "..") for folder in folders) or not self.prefix.isprintable():
            raise InvalidLocationError(
                f"the prefix {self.prefix!r} must not begin with a slash, or contain //, ./, ../ or control characters"
            )
        if self.endpoint is not None:
            _check_endpoint(self.endpoint)

    def __str__(self) -> str:
        """Returns the URL without options, for messages."""
        return f"{self.scheme}://{self.bucket}/{self.prefix}".rstrip("/")


def parse_url(url: str) -> StoreLocation:
    """Parses a URL such as `s3://bucket/prefix?region=eu-west-1`. Raises InvalidLocationError.

    URLs appear in logs, so secrets are not allowed in them. For the same reason, an error message never quotes the
    value of an unknown option.
    """
    try:
        parts = urlsplit(url.strip(), allow_fragments=False)
    except ValueError:
        raise InvalidLocationError(f"expected a URL such as {_EXAMPLES}") from None
    if parts.scheme not in _URL_OPTIONS or "://" not in url:
        raise InvalidLocationError(f"expected a URL such as {_EXAMPLES}")
    options = _parse_options(parts.scheme, parts.query)
    path = unquote(parts.path, errors="surrogateescape" if parts.scheme == "file" else "replace")
    if parts.scheme == "file":
        if parts.netloc not in ("", "localhost") or not path:
            raise InvalidLocationError("a folder needs an absolute path after file://, as in file:///var/lib/objects")
        return StoreLocation("file", os.path.normpath(path))
    if "@" in parts.netloc or ":" in parts.netloc:
        raise InvalidLocationError(
            f"only a bucket name may follow {parts.scheme}://; set the server with ?endpoint=http://host:port, "
            "and credentials in the environment"
        )
    if not parts.netloc:
        raise InvalidLocationError(f"the URL has no bucket name; expected {parts.scheme}://bucket/prefix")
    prefix = path.strip("/")
    return StoreLocation(parts.scheme, parts.netloc, prefix and prefix + "/", **options)


def _parse_options(scheme: str, query: str) -> dict[str, Any]:
    known = _URL_OPTIONS[scheme]
    options: dict[str, Any] = {}
    for name, value in parse_qsl(query, keep_blank_values=True):
        if name not in known:
            raise InvalidLocationError(
                f"{scheme}:// has no option {name!r}" + (f"; valid options: {', '.join(known)}" if known else "")
            )
        if not value:
            raise InvalidLocationError(f"the option {name} has no value")
        if name in _BOOLEAN_OPTIONS and value not in ("true", "false"):
            raise InvalidLocationError(f"the option {name} must be true or false")
        options[name] = value == "true" if name in _BOOLEAN_OPTIONS else value
    return options


def _check_endpoint(endpoint: str) -> None:
    try:
        parts = urlsplit(endpoint)
        is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_valid = False
    if not is_valid or not endpoint.isascii() or any(each <= " " or each in "@?#" for each in endpoint):
        raise InvalidLocationError("the endpoint must be a URL such as https://host or http://host:9000")
