"""Which errors an envelope reports itself, and which it leaves to the response inside."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any, cast

import pytest

from broker.api.handlers.envelope import handle
from broker.cluster.envelope import read_response, wrap
from broker.environment.time_slicing import run_to_completion
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE
from broker.metadata.publishers import LoaderManifest
from broker.security.authorizer import Authorizer
from broker.security.origin import Origin
from protocol.errors import ErrorCode
from protocol.messages.create_delegation_token import CreateDelegationTokenRequest, CreateDelegationTokenResponse
from protocol.messages.describe_quorum import DescribeQuorumRequest, DescribeQuorumResponse
from protocol.messages.envelope import EnvelopeRequest, EnvelopeResponse
from protocol.messages.renew_delegation_token import RenewDelegationTokenRequest, RenewDelegationTokenResponse
from protocol.schema import Message
from tests.support.clock import ManualClock
from tests.support.quotas import no_quotas

VERSION = 2
Topic = DescribeQuorumResponse.TopicData
Partition = DescribeQuorumResponse.PartitionData


ORIGIN = Origin(1, "client", "User:ANONYMOUS", "127.0.0.1", "PLAINTEXT")


async def answered(
    response: Message,
    envelope: EnvelopeRequest | None = None,
    authorizer: Authorizer | None = None,
) -> EnvelopeResponse:
    """Returns the response to a forwarded request (default: DescribeQuorum) that the controller answers with
    `response`."""

    def answer(request: Message, version: int, origin: Origin) -> asyncio.Future[Message]:
        future: asyncio.Future[Message] = asyncio.get_running_loop().create_future()
        future.set_result(response)
        return future

    clock = ManualClock()
    node = SimpleNamespace(requests=SimpleNamespace(handle=answer), clock=clock, quotas=no_quotas(clock))
    node.authorizer = authorizer
    context = SimpleNamespace(node=node, listener_name="CONTROLLER")
    envelope = envelope or wrap(DescribeQuorumRequest(), VERSION, ORIGIN)
    result = await (await handle(envelope, cast(Any, context)))
    assert isinstance(result, EnvelopeResponse)
    return result


@pytest.mark.parametrize(
    "response",
    [
        DescribeQuorumResponse(error_code=ErrorCode.NOT_LEADER_OR_FOLLOWER),
        DescribeQuorumResponse(
            topics=[Topic(partitions=[Partition(error_code=ErrorCode.NOT_LEADER_OR_FOLLOWER)])],
        ),
    ],
    ids=["as a whole", "for the partition"],
)
async def test_a_follower_sends_the_broker_to_the_active_controller(response: Message) -> None:
    result = await answered(response)
    assert result.error_code == ErrorCode.NOT_CONTROLLER and result.response_data is None


async def test_other_responses_are_passed_to_the_client() -> None:
    response = DescribeQuorumResponse(error_code=ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    result = await answered(response)
    assert result.error_code == ErrorCode.NONE
    assert run_to_completion(read_response(result, DescribeQuorumRequest(), VERSION)) == response


@pytest.mark.parametrize("is_by_token", [False, True])
async def test_a_client_authenticated_by_token_cannot_request_tokens(is_by_token: bool) -> None:
    """The forwarding broker may not have checked this."""
    request = RenewDelegationTokenRequest(hmac=b"x")
    origin = Origin(1, "client", "User:alice", "127.0.0.1", "CLIENTS", is_by_token=is_by_token)
    result = await answered(RenewDelegationTokenResponse(expiry_timestamp_ms=5), wrap(request, 2, origin))
    expected = RenewDelegationTokenResponse(expiry_timestamp_ms=5)
    if is_by_token:
        code = ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
        expected = RenewDelegationTokenResponse(error_code=code, expiry_timestamp_ms=-1)
    assert run_to_completion(read_response(result, request, 2)) == expected


async def test_tokens_for_others_need_an_acl_at_the_controller() -> None:
    request = CreateDelegationTokenRequest(owner_principal_type="User", owner_principal_name="bob")
    envelope = wrap(request, 3, Origin(1, "client", "User:alice", "127.0.0.1", "CLIENTS"))
    authorizer = Authorizer(["User:admin"], None)
    authorizer.on_metadata(MetadataDelta(EMPTY_IMAGE), EMPTY_IMAGE, LoaderManifest(True))
    result = await answered(CreateDelegationTokenResponse(), envelope, authorizer)
    response = run_to_completion(read_response(result, request, 3))
    assert isinstance(response, CreateDelegationTokenResponse)
    assert response.error_code == ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED
    assert (response.principal_name, response.token_requester_principal_name) == ("bob", "alice")
