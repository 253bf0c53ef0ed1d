"""Envelopes, in which a broker forwards a client's request to the active controller and receives the response.

    EnvelopeRequest.request_data     header and body, as the client could have sent them
    .request_principal               int16 version, DefaultPrincipalData
    .client_host_address             4 or 16 bytes
    EnvelopeResponse.response_data   header and body; null if the envelope itself has an error

Counterpart: EnvelopeUtils, ForwardingManager.buildEnvelopeRequest, DefaultKafkaPrincipalBuilder (KIP-590).
"""

from __future__ import annotations

import ipaddress
from collections.abc import Generator
from typing import Final, NamedTuple

from broker.security.origin import Origin, read_claimed_name
from protocol.apis import APIS, request_class, request_header_version, response_class, response_header_version
from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.extensions.tags import Tag, set_tag
from protocol.messages.create_topics import CreateTopicsResponse
from protocol.messages.default_principal import DefaultPrincipalData
from protocol.messages.describe_quorum import DescribeQuorumResponse
from protocol.messages.envelope import EnvelopeRequest, EnvelopeResponse
from protocol.messages.header import RequestHeader, ResponseHeader
from protocol.schema import Buffer, Message, decode, decode_in_steps, decode_prefix, encode, encode_in_steps

PRINCIPAL_VERSION: Final = 0


class ForwardedRequest(NamedTuple):
    """A client's request that a broker has forwarded to the controller, as decoded from the Envelope request."""

    request: Message
    version: int
    origin: Origin


def wrap(request: Message, version: int, origin: Origin) -> EnvelopeRequest:
    key = request.SPEC.key
    assert key is not None
    header = RequestHeader(
        request_api_key=key,
        request_api_version=version,
        correlation_id=origin.correlation_id,
        client_id=origin.client_id,
    )
    kind, _, name = origin.principal.partition(":")
    principal = DefaultPrincipalData(type=kind, name=name, token_authenticated=origin.is_by_token)
    envelope = EnvelopeRequest(
        request_data=encode(header, request_header_version(key, version)) + encode(request, version),
        request_principal=PRINCIPAL_VERSION.to_bytes(2, "big") + encode(principal, PRINCIPAL_VERSION),
        client_host_address=_pack_address(origin.client_host),
    )
    if origin.claimed_name:
        set_tag(envelope, Tag.CLAIMED_NAME, origin.claimed_name.encode())
    return envelope


def unwrap(envelope: EnvelopeRequest, listener_name: str) -> Generator[None, None, ForwardedRequest]:
    """Decodes the request in an envelope. This is a generator that yields wherever the caller may pause it. Raises
    DecodeError, or ApiError if the request's API or version is not supported.
    """
    data = envelope.request_data
    if len(data) < 4:
        raise DecodeError("an envelope holds no header")
    key, version = int.from_bytes(data[:2], "big", signed=True), int.from_bytes(data[2:4], "big", signed=True)
    spec = APIS.get(key)
    if spec is None or not spec.lowest <= version <= spec.highest_stable:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION, f"an envelope holds API {key} in version {version}")
    header, position = decode_prefix(RequestHeader, request_header_version(key, version), data, 0)
    request = yield from decode_in_steps(request_class(key), version, data, position)
    principal = _principal(envelope.request_principal)
    origin = Origin(
        header.correlation_id,
        header.client_id,
        f"{principal.type}:{principal.name}",
        _unpack_address(envelope.client_host_address),
        listener_name,
        key,
        principal.token_authenticated,
        read_claimed_name(envelope),
    )
    return ForwardedRequest(request, version, origin)


def response_data(response: Message, forwarded: ForwardedRequest) -> Generator[None, None, bytes]:
    key = forwarded.request.SPEC.key
    assert key is not None
    header = ResponseHeader(correlation_id=forwarded.origin.correlation_id)
    parts: list[Buffer] = [encode(header, response_header_version(key, forwarded.version))]
    yield from encode_in_steps(response, forwarded.version, parts)
    return b"".join(parts)


def read_response(envelope: EnvelopeResponse, request: Message, version: int) -> Generator[None, None, Message]:
    """Decodes the response in an envelope. This is a generator that yields wherever the caller may pause it. Raises
    ApiError if the envelope itself has an error, or if the response cannot be decoded.
    """
    if envelope.error_code:
        raise ApiError(ErrorCode(envelope.error_code))
    key = request.SPEC.key
    assert key is not None
    try:
        if envelope.response_data is None:
            raise DecodeError("an envelope came back empty")
        _, position = decode_prefix(ResponseHeader, response_header_version(key, version), envelope.response_data, 0)
        return (yield from decode_in_steps(response_class(key), version, envelope.response_data, position))
    except DecodeError as error:
        raise ApiError(
            ErrorCode.UNKNOWN_SERVER_ERROR, f"the controller's response cannot be decoded: {error}"
        ) from None


def is_of_follower(response: Message) -> bool:
    """Whether the response's error codes show that it came from a controller that is not active."""
    if isinstance(response, CreateTopicsResponse):
        return any(topic.error_code == ErrorCode.NOT_CONTROLLER for topic in response.topics)
    if not isinstance(response, DescribeQuorumResponse):
        return False
    codes = {partition.error_code for topic in response.topics for partition in topic.partitions}
    return ErrorCode.NOT_LEADER_OR_FOLLOWER in codes | {response.error_code}


def _principal(data: bytes | None) -> DefaultPrincipalData:
    if data is None:
        raise DecodeError("an envelope names no principal")
    version = int.from_bytes(data[:2], "big", signed=True)
    if version < PRINCIPAL_VERSION:
        raise DecodeError(f"a principal of version {version}")
    return decode(DefaultPrincipalData, PRINCIPAL_VERSION, data, 2)


def _pack_address(host: str) -> bytes:
    try:
        return ipaddress.ip_address(host.partition("%")[0]).packed
    except ValueError:
        return ipaddress.IPv4Address(0).packed  # a socket without an address, as tests have


def _unpack_address(address: bytes) -> str:
    try:
        return str(ipaddress.ip_address(address))
    except ValueError:
        raise DecodeError(f"a client's address of {len(address)} bytes") from None
