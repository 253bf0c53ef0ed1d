"""Workloads without records: offsets, heartbeats, metadata and logins."""

from __future__ import annotations

import base64
import hashlib
import hmac
import itertools
from typing import Final

from bench.capacity.load import Steps
from bench.capacity.workload import (
    CONNECTIONS,
    FLEXIBLE_BODY,
    Client,
    Topic,
    Workload,
    checked,
    expect,
    list_offsets_request,
)
from protocol.errors import ErrorCode
from protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
)
from protocol.messages.api_versions import ApiVersionsRequest
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from protocol.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
)
from protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from protocol.messages.list_offsets import ListOffsetsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from protocol.messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse
from protocol.messages.sasl_handshake import SaslHandshakeRequest
from protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse
from protocol.schema import decode
from tests.support.wire import frame

COMMITTED_OFFSET: Final = 42
SCRAM_ITERATIONS: Final = 4096
_ERROR_CODE: Final = slice(8, 10)
"""In responses that begin with it, and whose header has no tags."""


def _commit_request(group: str, topic: Topic) -> OffsetCommitRequest:
    offsets = [
        OffsetCommitRequest.OffsetCommitRequestPartition(partition_index=index, committed_offset=COMMITTED_OFFSET)
        for index in range(topic.partitions)
    ]
    topics = [OffsetCommitRequest.OffsetCommitRequestTopic(name=topic.name, partitions=offsets)]
    return OffsetCommitRequest(group_id=group, topics=topics)


def commit(client: Client, partitions: int) -> Workload:
    topic = client.create_topic(partitions)
    client.find_coordinator(topic.name)

    def is_right(response: OffsetCommitResponse) -> bool:
        return len(response.topics[0].partitions) == partitions

    requests = [_commit_request(f"{topic.name}-{number}", topic) for number in range(CONNECTIONS)]
    return Workload([client.repeat(request, 8, OffsetCommitResponse, is_right) for request in requests])


def committed_offsets(client: Client, partitions: int) -> Workload:
    topic = client.create_topic(partitions)
    client.find_coordinator(topic.name)
    client.call(_commit_request(topic.name, topic), 8, OffsetCommitResponse)
    request = OffsetFetchRequest(groups=[OffsetFetchRequest.OffsetFetchRequestGroup(group_id=topic.name, topics=None)])

    def is_right(response: OffsetFetchResponse) -> bool:
        offsets = [each.committed_offset for found in response.groups[0].topics for each in found.partitions]
        return offsets == [COMMITTED_OFFSET] * partitions

    return Workload([client.repeat(request, 8, OffsetFetchResponse, is_right) for _ in range(CONNECTIONS)])


def consumer_heartbeat(client: Client) -> Workload:
    topic = client.create_topic(3)
    client.find_coordinator(topic.name)
    group, member = topic.name, "capacityBenchmarkMembw"
    request = ConsumerGroupHeartbeatRequest(
        group_id=group,
        member_id=member,
        rebalance_timeout_ms=60_000,
        subscribed_topic_names=[topic.name],
        topic_partitions=[],
    )
    for _ in client.attempts("the consumer gets no assignment"):
        joined = client.call(request, 1, ConsumerGroupHeartbeatResponse)
        request = ConsumerGroupHeartbeatRequest(group_id=group, member_id=member, member_epoch=joined.member_epoch)
        if joined.assignment and joined.assignment.topic_partitions:
            break

    def is_right(response: ConsumerGroupHeartbeatResponse) -> bool:
        return response.member_epoch == joined.member_epoch

    return Workload([client.repeat(request, 1, ConsumerGroupHeartbeatResponse, is_right) for _ in range(CONNECTIONS)])


def classic_heartbeat(client: Client) -> Workload:
    group = client.create_topic(1).name
    client.find_coordinator(group)
    protocols = [JoinGroupRequest.JoinGroupRequestProtocol(name="range", metadata=b"")]
    join = JoinGroupRequest(
        group_id=group, session_timeout_ms=45_000, rebalance_timeout_ms=60_000, protocol_type="c", protocols=protocols
    )
    for _ in client.attempts("the consumer cannot join"):
        joined = client.send(join, 9, JoinGroupResponse)
        if joined.error_code == ErrorCode.MEMBER_ID_REQUIRED:
            join.member_id = joined.member_id
        elif not joined.error_code:
            break
    member, generation = joined.member_id, joined.generation_id
    client.call(SyncGroupRequest(group_id=group, generation_id=generation, member_id=member), 4, SyncGroupResponse)
    request = HeartbeatRequest(group_id=group, generation_id=generation, member_id=member)
    return Workload([client.repeat(request, 4, HeartbeatResponse, lambda _: True) for _ in range(CONNECTIONS)])


def metadata(client: Client, partitions: int) -> Workload:
    request = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name=client.create_topic(partitions).name)])

    def is_right(response: MetadataResponse) -> bool:
        return len(response.topics[0].partitions) == partitions

    return Workload([client.repeat(request, 12, MetadataResponse, is_right) for _ in range(CONNECTIONS)])


def end_offsets(client: Client, partitions: int) -> Workload:
    request = list_offsets_request(client.create_topic(partitions))

    def is_right(response: ListOffsetsResponse) -> bool:
        return [each.offset for each in response.topics[0].partitions] == [0] * partitions

    return Workload([client.repeat(request, 7, ListOffsetsResponse, is_right) for _ in range(CONNECTIONS)])


def scram_login(client: Client) -> Workload:
    """Connects, asks for the API versions, authenticates with SCRAM-SHA-256 (RFC 5802), and disconnects."""
    salt = b"capacity"
    salted_password = hashlib.pbkdf2_hmac("sha256", b"secret", salt, SCRAM_ITERATIONS)
    user = AlterUserScramCredentialsRequest.ScramCredentialUpsertion(
        name="user", mechanism=1, iterations=SCRAM_ITERATIONS, salt=salt, salted_password=salted_password
    )
    client.call(AlterUserScramCredentialsRequest(upsertions=[user]), 0, AlterUserScramCredentialsResponse)
    describe = DescribeUserScramCredentialsRequest(users=None)
    client.call(describe, 0, DescribeUserScramCredentialsResponse, until=lambda response: response.results)
    client_key = hmac.digest(salted_password, b"Client Key", "sha256")
    server_key = hmac.digest(salted_password, b"Server Key", "sha256")
    stored_key = hashlib.sha256(client_key).digest()
    opening = (
        frame(ApiVersionsRequest(client_software_name="capacity", client_software_version="1"), 3),
        frame(SaslHandshakeRequest(mechanism="SCRAM-SHA-256"), 1),
    )
    nonces = itertools.count()

    def server_message(response: bytes) -> bytes:
        return bytes(checked(decode(SaslAuthenticateResponse, 2, response, FLEXIBLE_BODY)).auth_bytes)

    def login() -> Steps:
        connection = client.load.connect(client.broker.sasl_port)
        for request in opening:
            connection.send(request)
            expect((yield connection)[_ERROR_CODE] == b"\0\0", "ApiVersions or SaslHandshake failed")
        first = b"n=user,r=%024d" % next(nonces)
        connection.send(frame(SaslAuthenticateRequest(auth_bytes=b"n,," + first), 2))
        challenge = server_message((yield connection))
        final = b"c=biws," + challenge.partition(b",")[0]
        transcript = b",".join((first, challenge, final))
        signature = hmac.digest(stored_key, transcript, "sha256")
        proof = (int.from_bytes(client_key) ^ int.from_bytes(signature)).to_bytes(len(signature))
        connection.send(frame(SaslAuthenticateRequest(auth_bytes=final + b",p=" + base64.b64encode(proof)), 2))
        verifier = b"v=" + base64.b64encode(hmac.digest(server_key, transcript, "sha256"))
        expect(server_message((yield connection)) == verifier, "the broker's SCRAM signature is wrong")
        connection.close()

    return Workload([login] * CONNECTIONS)
