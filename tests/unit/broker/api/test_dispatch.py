"""Request dispatch: the served APIs and versions, requests that close the connection, and error responses."""

from __future__ import annotations

import struct

import pytest

from broker.api import dispatch
from broker.api.api import FORWARDED, TABLE, Api, ListenerKind, served_on
from broker.api.handlers.errors import error_response
from broker.cluster.channel import FORWARDABLE
from broker.environment import time_slicing
from broker.environment.deferred import all_done
from broker.network.server.connection import Connection
from broker.network.server.outcome import CloseConnectionError, Parked
from protocol.apis import APIS, FETCH, request_class, response_class
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid
from protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse
from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.produce import ProduceRequest
from protocol.schema import Message, decode, encode
from tests.support.messages import filled_message
from tests.support.wire import WireClient, frame
from tests.unit.broker.mini_node import MiniNode, connected, node_fixture, produce_request

VERSIONS = [(api, version) for api in TABLE for version in range(api.lowest_version, api.highest_version + 1)]


node = node_fixture()


def software() -> ApiVersionsRequest:
    return ApiVersionsRequest(client_software_name="a-client", client_software_version="1.0")


def test_the_table_has_each_api_once_and_on_its_own_listeners() -> None:
    assert len({api.key for api in TABLE}) == len(TABLE)
    for api in TABLE:
        assert {kind.value for kind in ListenerKind if api.served.at(kind) is not None} <= APIS[api.key].listeners


def test_brokers_forward_what_controllers_take_from_them() -> None:
    decided_by_the_controller = {api.key for api in TABLE if None not in api.served and api.on_controller is not None}
    assert decided_by_the_controller - {FETCH} == FORWARDABLE
    assert {api.key for api in TABLE if api.on_broker == FORWARDED} <= FORWARDABLE


@pytest.mark.parametrize("kind", ListenerKind)
def test_each_row_has_its_handler(kind: ListenerKind) -> None:
    for api in served_on(kind).values():
        assert callable(dispatch.ServedApi(api, kind).load()), api.name


WITHOUT_A_PLACE_FOR_AN_ERROR = {("describe_log_dirs", 1), ("describe_log_dirs", 2)}
"""Responses that have error fields only per log directory. They are empty, as in Apache Kafka."""


@pytest.mark.parametrize(("api", "version"), VERSIONS, ids=[f"{api.name}-{version}" for api, version in VERSIONS])
def test_every_version_of_every_api_has_an_error_response(api: Api, version: int) -> None:
    request = filled_message(request_class(api.key), version)
    if isinstance(request, ProduceRequest):
        request.acks = 1
    response = error_response(api.key, version, request, ErrorCode.UNKNOWN_SERVER_ERROR, "a reason")
    assert response is not None
    data = encode(response, version)
    answer = decode(response_class(api.key), version, data, exact=True)
    if (api.name, version) in WITHOUT_A_PLACE_FOR_AN_ERROR:
        assert answer == response_class(api.key)()
    else:
        assert b"\xff\xff" in data


def test_acks_0_has_no_error_response() -> None:
    assert error_response(0, 9, ProduceRequest(acks=0), ErrorCode.UNKNOWN_SERVER_ERROR, None) is None


@pytest.mark.parametrize("version", range(5))
async def test_api_versions(client: WireClient, version: int) -> None:
    response = await client.ask(software(), version, ApiVersionsResponse)
    assert response.error_code == ErrorCode.NONE
    ranges = {each.api_key: (each.min_version, each.max_version) for each in response.api_keys}
    assert set(ranges) == set(served_on(ListenerKind.BROKER))
    assert ranges[0] == (0, 13)
    assert ranges[18] == (0, 5)
    assert ranges[22] == (0, 5), "the highest version of InitProducerId is not stable"
    lowest = [feature.min_version for feature in response.supported_features]
    assert (0 in lowest) == (version >= 4)


async def test_a_controller_listener_serves_the_controller_apis(node: MiniNode) -> None:
    dispatcher = dispatch.Dispatcher(node.services, ListenerKind.CONTROLLER)
    connection = Connection(node.server, "CONTROLLER")
    dispatcher.served[ApiVersionsRequest.SPEC.key].load()  # type: ignore[index]
    dispatcher.served[ApiVersionsRequest.SPEC.key].decoder(3)  # type: ignore[index]
    answer = dispatcher.start(frame(software(), 3)[4:], connection)
    while isinstance(answer, Parked):  # It has taken more than a slice, as on a busy machine.
        await all_done([answer.future])
        answer = answer.finish(answer.future)
    (data,) = answer  # type: ignore[misc]
    assert isinstance(data, bytes)
    response = decode(ApiVersionsResponse, 3, data, 8)
    assert [each.api_key for each in response.api_keys] == [key for key in dispatcher.served if key in APIS]
    assert 0 not in dispatcher.served
    with pytest.raises(CloseConnectionError):
        dispatcher.start(frame(produce_request({}), 9)[4:], connection)


@pytest.mark.parametrize("version", [6, 99, 32767, -1])
async def test_unknown_api_versions_are_answered_in_version_0(client: WireClient, version: int) -> None:
    body = struct.pack(">hhih", 18, version, 77, -1) + b"anything"
    client.writer.write(struct.pack(">i", len(body)) + body)
    response = await client.receive(ApiVersionsResponse, 0)
    assert response.error_code == ErrorCode.UNSUPPORTED_VERSION
    assert [(each.api_key, each.min_version, each.max_version) for each in response.api_keys] == [(18, 0, 5)]
    assert (await client.ask(software(), 3, ApiVersionsResponse)).error_code == ErrorCode.NONE


async def test_clients_that_reached_the_wrong_broker_must_rebootstrap(node: MiniNode, client: WireClient) -> None:
    own = node.services.cluster_id, node.services.config.node_id
    for cluster_id, node_id in (own, (None, -1), (own[0], 77), ("another", own[1])):
        asked = software()
        asked.cluster_id, asked.node_id = cluster_id, node_id
        is_meant = cluster_id is None or (cluster_id, node_id) == own
        expected = ErrorCode.NONE if is_meant else ErrorCode.REBOOTSTRAP_REQUIRED
        assert (await client.ask(asked, 5, ApiVersionsResponse)).error_code == expected


@pytest.mark.parametrize(("name", "version"), [("", "1"), ("-a", "1"), ("a b", "1"), ("ok", ""), ("x\n", "1")])
async def test_names_of_software_are_checked(client: WireClient, name: str, version: str) -> None:
    asked = ApiVersionsRequest(client_software_name=name, client_software_version=version)
    response = await client.ask(asked, 3, ApiVersionsResponse)
    assert response.error_code == ErrorCode.INVALID_REQUEST
    assert response.api_keys == []


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"\0" * 7,
        struct.pack(">hhih", 4, 0, 1, -1),
        struct.pack(">hhih", 999, 0, 1, -1),
        struct.pack(">hhih", -1, 0, 1, -1),
        struct.pack(">hhih", 0, 2, 1, -1) + b"\0" * 10,
        struct.pack(">hhih", 0, 14, 1, -1),
        struct.pack(">hhih", 3, 99, 1, -1),
        struct.pack(">hhih", 3, 9, 1, 30_000),
        struct.pack(">hhih", 3, 9, 1, 2) + b"\xff\xfe\0",
        struct.pack(">hhih", 3, 9, 1, -1) + b"\0" + b"\xff" * 20,
        struct.pack(">hhih", 3, 1, 1, -1) + struct.pack(">i", 2**31 - 1),
    ],
)
async def test_malformed_or_unsupported_requests_close_the_connection(
    node: MiniNode, client: WireClient, body: bytes
) -> None:
    client.writer.write(frame(software(), 3) + struct.pack(">i", len(body)) + body)
    assert (await client.receive(ApiVersionsResponse, 3)).error_code == ErrorCode.NONE, "what came before is answered"
    assert await client.is_closed()
    async with connected(node) as other:
        assert (await other.ask(software(), 3, ApiVersionsResponse)).error_code == ErrorCode.NONE


async def test_tagged_fields_in_a_header(client: WireClient) -> None:
    body = struct.pack(">hhih", 18, 3, 5, 1) + b"c" + b"\x01\x07\x02hi" + encode(software(), 3)
    client.writer.write(struct.pack(">i", len(body)) + body)
    assert (await client.receive(ApiVersionsResponse, 3)).error_code == ErrorCode.NONE


async def test_an_internal_error_becomes_an_error_response(
    node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(request: object, context: object) -> Message:
        raise RuntimeError("a mistake")

    served = node.dispatcher.served[3]
    served.load()
    monkeypatch.setattr(served, "handle", fail)
    asked = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name="t")])
    response = await client.ask(asked, 9, MetadataResponse)
    assert [topic.error_code for topic in response.topics] == [ErrorCode.UNKNOWN_SERVER_ERROR]
    assert served.unexpected_errors == 1
    assert (await client.ask(software(), 3, ApiVersionsResponse)).error_code == ErrorCode.NONE


async def test_a_refusal_becomes_an_answer(node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch) -> None:
    async def refuse(request: object, context: object) -> Message:
        raise ApiError(ErrorCode.POLICY_VIOLATION)

    served = node.dispatcher.served[3]
    served.load()
    monkeypatch.setattr(served, "handle", refuse)
    asked = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name="t")])
    response = await client.ask(asked, 9, MetadataResponse)
    assert [topic.error_code for topic in response.topics] == [ErrorCode.POLICY_VIOLATION]
    assert served.unexpected_errors == 0


async def test_an_error_with_acks_0_closes(node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(request: object, context: object) -> Message:
        raise RuntimeError("a mistake")

    served = node.dispatcher.served[0]
    served.load()
    monkeypatch.setattr(served, "handle", fail)
    client.send(produce_request({("t", 0): b""}, acks=0), 9)
    assert await client.is_closed()


async def test_the_clients_software_is_noted(node: MiniNode, client: WireClient) -> None:
    await client.ask(software(), 3, ApiVersionsResponse)
    (connection,) = node.server._connections
    assert (connection.client_software_name, connection.client_software_version) == ("a-client", "1.0")
    assert connection.listener_name == "PLAINTEXT"
    assert Uuid(b"") == b""


async def test_slow_requests_are_read_and_answered_in_slices_and_in_order(
    node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    await node.create_topic("t", 5)
    asked: list[tuple[Message, int, type[Message]]] = [
        (MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name="t")]), 12, MetadataResponse),
        (MetadataRequest(topics=None), 12, MetadataResponse),
        (DescribeLogDirsRequest(topics=None), 3, DescribeLogDirsResponse),
        (ListGroupsRequest(), 5, ListGroupsResponse),
        (software(), 3, ApiVersionsResponse),
    ]
    at_once = [await client.ask(*each) for each in asked]
    monkeypatch.setattr(dispatch, "LONG_REQUEST_BYTES", 0)
    for module in (dispatch, time_slicing):
        monkeypatch.setattr(module, "SLICE_S", -1.0)
    monkeypatch.setattr(time_slicing, "STEPS_BETWEEN_CLOCK_READS", 1)
    for request, version, _ in asked:
        client.send(request, version)
    assert [await client.receive(cls, version) for _, version, cls in asked] == at_once
    client.writer.write(frame(MetadataRequest(topics=None), 12)[:-1] + b"\x05")
    assert await client.is_closed(), "what cannot be read closes the connection, too"
