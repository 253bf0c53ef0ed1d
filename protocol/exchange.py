"""The client side of the protocol: version negotiation, request framing and response decoding.

A connection starts with ApiVersions. A node that does not support the version of this ApiVersions request responds in
version 0 with UNSUPPORTED_VERSION (KIP-511). Counterpart: NodeApiVersions, RequestHeader, NetworkClient.parseResponse.
"""

from __future__ import annotations

import struct
from collections.abc import Mapping
from typing import Final

from common.version import __version__
from protocol.apis import (
    API_VERSIONS,
    APIS,
    request_class,
    request_header_version,
    response_class,
    response_header_version,
)
from protocol.errors import DecodeError, ErrorCode
from protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from protocol.messages.header import RequestHeader, ResponseHeader
from protocol.native import native
from protocol.schema import (
    MESSAGE_BYTES_MAX,
    Buffer,
    Message,
    UnsupportedVersionError,
    decode,
    decode_prefix,
    decoder_of,
    encode,
    encode_parts,
    table_of,
)

OLDEST_API_VERSIONS: Final = 0
NEWEST_API_VERSIONS: Final = 4
SOFTWARE_NAME: Final = "barnabas"

Ranges = Mapping[int, tuple[int, int]]
"""A node's minimum and maximum version, by API key."""

BEFORE_AGREEMENT: Final[Ranges] = {API_VERSIONS: (OLDEST_API_VERSIONS, NEWEST_API_VERSIONS)}

_SIZE: Final = struct.Struct(">i")
_REQUEST_START: Final = struct.Struct(">ihhi")
"""The first fields of a request: size, API key, version and correlation id."""
_PLAIN_HEADER: Final = struct.Struct(">ib")
"""A response header of version 1 without tagged fields."""


def api_key(request: Message) -> int:
    key = request.SPEC.key
    assert key is not None, request
    return key


def first_request() -> ApiVersionsRequest:
    """Returns the ApiVersions request that begins a connection.

    Send the request in its newest version. If `wants_oldest` returns True for the response, send the request again in
    its oldest version.
    """
    # Brokers refuse a version with a plus sign.
    return ApiVersionsRequest(client_software_name=SOFTWARE_NAME, client_software_version=__version__.replace("+", "-"))


def wants_oldest(response: Message) -> bool:
    assert isinstance(response, ApiVersionsResponse)
    return response.error_code == ErrorCode.UNSUPPORTED_VERSION


def agreement(response: Message) -> ApiVersionsResponse:
    """Returns the ApiVersions response, or raises ConnectionError if it has an error."""
    assert isinstance(response, ApiVersionsResponse)
    if response.error_code:
        raise ConnectionError(f"its ApiVersions response has an error code: error {response.error_code}")
    return response


def ranges_of(response: ApiVersionsResponse) -> Ranges:
    return {each.api_key: (each.min_version, each.max_version) for each in response.api_keys}


def agreed_version(key: int, ranges: Ranges, newest: int | None = None) -> int:
    """Returns the newest version of the API `key` that both this client and the peer support. If `newest` is given, the
    result does not exceed it.
    """
    spec = APIS[key]
    lowest, highest = ranges.get(key, (0, -1))
    highest = min(highest, spec.highest_stable if newest is None else newest)
    if highest < max(lowest, spec.lowest):
        raise UnsupportedVersionError(f"the peer knows no version of {spec.name} that is known here")
    return highest


def frame_request(request: Message, version: int, correlation_id: int, client_id: str) -> list[Buffer]:
    """Encodes a request, preceded by its size and header. Returns the bytes as a list of buffers."""
    key = api_key(request)
    body = encode_parts(request, version)
    header = RequestHeader(
        request_api_key=key, request_api_version=version, correlation_id=correlation_id, client_id=client_id
    )
    head = encode(header, request_header_version(key, version))
    size = len(head) + sum(map(len, body))
    return [_SIZE.pack(size) + head, *body]


def decode_response(key: int, version: int, correlation_id: int, frame: bytes | bytearray) -> Message:
    """Decodes a response. `frame` must not include the size prefix.

    Raises DecodeError if the frame is malformed, or its correlation id differs from `correlation_id`.
    """
    if frame[:5] == _PLAIN_HEADER.pack(correlation_id, 0) and response_header_version(key, version) == 1:
        position = _PLAIN_HEADER.size  # The common case, which avoids copying a long frame.
    else:
        header, position = decode_prefix(ResponseHeader, response_header_version(key, version), frame, 0)
        if header.correlation_id != correlation_id:
            raise DecodeError(f"got response {header.correlation_id} instead of {correlation_id}")
    refusal = _api_versions_refusal(frame, position) if key == API_VERSIONS else None
    return refusal or decode(response_class(key), version, frame, position)


class ExchangeCodec:
    """Encodes requests and decodes responses for one API, version and client id.

    It is faster than `frame_request` and `decode_response`, because it looks up header versions and codecs only once.
    """

    def __init__(self, key: int, version: int, client_id: str) -> None:
        self._key, self._version, self._client_id = key, version, client_id
        header = encode(RequestHeader(client_id=client_id), request_header_version(key, version))
        self._header_end = header[_REQUEST_START.size - _SIZE.size :]
        self._header_bytes = len(header)
        self._table = table_of(request_class(key), version)
        self._has_tagged_header = response_header_version(key, version) == 1
        self._decode, wants_view = decoder_of(response_class(key), version)
        self._as_input = memoryview if wants_view else bytes

    def frame(self, request: Message, correlation_id: int) -> bytes:
        body = None if self._table is None else native.encode_message(self._table, request, MESSAGE_BYTES_MAX)
        if body is None:
            return b"".join(frame_request(request, self._version, correlation_id, self._client_id))
        start = _REQUEST_START.pack(self._header_bytes + len(body), self._key, self._version, correlation_id)
        return start + self._header_end + body

    def decode(self, correlation_id: int, frame: bytes | bytearray) -> Message:
        if self._has_tagged_header and frame.startswith(_PLAIN_HEADER.pack(correlation_id, 0)):
            try:
                response: Message = self._decode(self._as_input(frame), _PLAIN_HEADER.size)[0]
            except struct.error, IndexError:
                pass  # The general path names the error.
            else:
                return response
        return decode_response(self._key, self._version, correlation_id, frame)


def _api_versions_refusal(frame: Buffer, position: int) -> ApiVersionsResponse | None:
    if bytes(frame[position : position + 2]) != int(ErrorCode.UNSUPPORTED_VERSION).to_bytes(2, "big"):
        return None
    return decode(ApiVersionsResponse, OLDEST_API_VERSIONS, frame, position)
