"""Turns obstore's errors, which have dozens of lines and few types, into StoreErrors that name the cause."""

from __future__ import annotations

import re
from typing import Final

from storage.remote.errors import (
    ChecksumRequiredError,
    CorruptObjectError,
    InvalidKeyError,
    ObjectArchivedError,
    ObjectExistsError,
    ObjectNotFoundError,
    StoreAccessError,
    StoreError,
    StoreFullError,
    StoreUnavailableError,
)
from storage.remote.location import StoreLocation

_MAX_DETAIL: Final = 200
_NO_BUCKET: Final = re.compile(r"NoSuchBucket|ContainerNotFound|InvalidBucketName|specified bucket does not exist")
_WRONG_REGION: Final = re.compile(
    r"AuthorizationHeaderMalformed|PermanentRedirect|IllegalLocationConstraint|InvalidRegion|redirect without LOCATION"
)
_FULL: Final = re.compile(r"QuotaExceeded|StorageFull|InsufficientStorage|storage (cap|quota)", re.IGNORECASE)
_NEEDS_CHECKSUM: Final = re.compile(r"Object Lock|Content-?MD5", re.IGNORECASE)
_ARCHIVED_CODES: Final = ("InvalidObjectState", "BlobArchived", "BlobBeingRehydrated")
_INVALID_KEY_CODES: Final = ("KeyTooLongError", "XMinioInvalidObjectName", "InvalidResourceName")
_RETRIABLE_CODES: Final = ("RequestTimeout", "ExpiredToken", "NoSuchUpload", "IncompleteBody", "BadDigest")
_CREDENTIAL_PROBLEMS: Final = {
    "InvalidAccessKeyId": "the server does not know the access key id from {source}",
    "SignatureDoesNotMatch": "the secret key from {source} is wrong",
    "AuthenticationFailed": "the server rejects the credentials from {source}",
    "ExpiredToken": "the credentials from {source} have expired",
    "RequestTimeTooSkewed": "this host's clock differs too much from the server's",
}


def translate(error: Exception, location: StoreLocation, action: str, source: str, server: str) -> StoreError:
    """Converts an obstore error into a StoreError that names the cause.

    `action` is a phrase such as "read KEY", `source` names the credentials, and `server` the endpoint.
    """
    full_text, kind = str(error), type(error).__name__
    text = full_text.partition("\n\nDebug source")[0]
    code = _find(r"<Code>(\w+)</Code>", text)
    status = int(_find(r"status code: (\d{3})", text) or 0)
    detail = " ".join(filter(None, (str(status or ""), code, _find(r"<Message>([^<\n]*)", text)[:_MAX_DETAIL])))
    prefix = f"{location}: "
    if _NO_BUCKET.search(text):
        return StoreAccessError(f"{prefix}the bucket {location.bucket} does not exist at {server}")
    if _WRONG_REGION.search(text):
        right = _find(r"expecting (?:'|&#39;|&apos;)([\w-]+)", text) or _find(r"<Region>([\w-]+)</Region>", text)
        advice = f"the bucket is in {right}" if right else "set the bucket's region"
        return StoreAccessError(f"{prefix}the region is wrong; {advice}")
    if code in _CREDENTIAL_PROBLEMS:
        error_class = StoreUnavailableError if code in _RETRIABLE_CODES else StoreAccessError
        return error_class(prefix + _CREDENTIAL_PROBLEMS[code].format(source=source))
    if code in _INVALID_KEY_CODES:
        return InvalidKeyError(f"{prefix}{server} rejected the name as too long or invalid ({code}): cannot {action}")
    if code in _ARCHIVED_CODES:
        return ObjectArchivedError(
            f"{prefix}cannot {action}: it is archived ({code}); retrieve it, and remove the lifecycle rule"
        )
    if action.startswith(("write", "create")):
        if status == 507 or _FULL.search(detail):
            return StoreFullError(f"{prefix}cannot {action}: the store is full ({detail})")
        if status == 400 and location.scheme == "s3" and _NEEDS_CHECKSUM.search(detail):
            return ChecksumRequiredError(f"{prefix}cannot {action}: {server} responds with {detail}")
    if kind in ("AlreadyExistsError", "PreconditionError") and action.startswith("create"):
        return ObjectExistsError(f"{prefix}cannot {action}: it already exists")
    if isinstance(error, FileNotFoundError) and action.startswith(("read", "copy")):
        return ObjectNotFoundError(f"{prefix}cannot {action}: it does not exist")
    if status == 416 or "but object was only" in text:
        return CorruptObjectError(f"{prefix}cannot {action}: it is too short")
    if status in (401, 403) or kind in ("PermissionDeniedError", "UnauthenticatedError"):
        return StoreAccessError(f"{prefix}the credentials from {source} are not allowed to {action}")
    if re.search(r"/latest/(api/token|meta-data)|computeMetadata|/metadata/identity", text):
        return StoreUnavailableError(f"{prefix}no credentials are configured, and {source} provides none")
    if status:
        is_retriable = status >= 500 or status in (408, 409, 429) or code in _RETRIABLE_CODES
        return (StoreUnavailableError if is_retriable else StoreAccessError)(
            f"{prefix}cannot {action}: {server} responds with {detail}"
        )
    return StoreUnavailableError(f"{prefix}cannot {action}: {_network_cause(full_text, server) or first_line(error)}")


def _network_cause(text: str, server: str) -> str | None:
    if "ConnectionRefused" in text:
        return f"{server} refused the connection"
    if "dns error" in text:
        return f"the host name of {server} cannot be resolved"
    if "InvalidCertificate" in text:
        return f"the TLS certificate of {server} is not trusted; set SSL_CERT_FILE to its CA certificate"
    if "InvalidContentType" in text:
        return f"{server} does not use TLS"
    if "TimedOut" in text or "Timeout" in text:
        return f"{server} did not respond in time"
    if re.search("ConnectionReset|IncompleteMessage|BrokenPipe|UnexpectedEof|IncompleteBody", text):
        return f"{server} closed the connection"
    return None


def first_line(error: Exception) -> str:
    """Returns the first line of the error's message, shortened if it is long.

    The query strings of URLs are removed, because they may contain a token.
    """
    return re.sub(r"\?\S+", "", str(error).partition("\n")[0])[: 2 * _MAX_DETAIL]


def _find(pattern: str, text: str) -> str:
    match = re.search(pattern, text)
    return match[1] if match else ""
