"""Users and delegation tokens: the records that the controller writes for each request, and its refusals."""

from __future__ import annotations

from typing import Any

import pytest

from broker.controller.credentials import handle
from broker.controller.delegation_tokens import remove_expired_tokens
from broker.controller.view import ControllerResult, ControllerSettings, ControllerView
from broker.environment.time_slicing import run_to_completion
from broker.metadata.image_records import VersionedRecord
from broker.security.tokens import TokenSecret, TokenSettings
from protocol.errors import ErrorCode
from protocol.features import METADATA_VERSION, MetadataVersion
from protocol.messages.alter_user_scram_credentials import AlterUserScramCredentialsRequest
from protocol.messages.create_delegation_token import CreateDelegationTokenRequest, CreateDelegationTokenResponse
from protocol.messages.expire_delegation_token import ExpireDelegationTokenRequest, ExpireDelegationTokenResponse
from protocol.messages.renew_delegation_token import RenewDelegationTokenRequest, RenewDelegationTokenResponse
from protocol.metadata.security import RemoveDelegationTokenRecord, RemoveUserScramCredentialRecord
from protocol.sasl import scram
from protocol.schema import Message
from tests.support.clock import ManualClock
from tests.support.controller import CLUSTER_ID, SeededRandom, level_record, replayed, view_of

Deletion = AlterUserScramCredentialsRequest.ScramCredentialDeletion
Upsertion = AlterUserScramCredentialsRequest.ScramCredentialUpsertion
Renewer = CreateDelegationTokenRequest.CreatableRenewers

SECRET = TokenSecret("secret")
SETTINGS = ControllerSettings(1, CLUSTER_ID, tokens=TokenSettings(SECRET, max_lifetime_ms=10_000, renewal_ms=4_000))


class Bench:
    def __init__(self, *records: VersionedRecord, settings: ControllerSettings = SETTINGS) -> None:
        self.view: ControllerView = view_of(*records, settings=settings)
        self.clock = ManualClock()
        self.random = SeededRandom()
        self.written: list[Message] = []

    def ask(self, request: Message, requester: str = "User:alice", version: int = 3) -> Message:
        decided = handle(self.view, request, version, requester, self.clock, self.random)
        outcome = decided if isinstance(decided, ControllerResult) else run_to_completion(decided)
        self.write(outcome.records)
        return outcome.response

    def write(self, records: object) -> None:
        assert isinstance(records, list | tuple)
        self.written = [record for record, _ in records]
        self.view = self.view._replace(image=replayed(self.view.image, records))

    def alter(self, *changes: Deletion | Upsertion) -> dict[str, int]:
        response = self.ask(
            AlterUserScramCredentialsRequest(
                deletions=[change for change in changes if isinstance(change, Deletion)],
                upsertions=[change for change in changes if isinstance(change, Upsertion)],
            )
        )
        return {result.user: result.error_code for result in response.results}  # type: ignore[attr-defined]


def upsertion(
    name: str = "alice", mechanism: int = 1, iterations: int = 4096, salted: bytes | None = None, salt: bytes = b"salt"
) -> Upsertion:
    if salted is None:
        salted = bytes(64 if mechanism == 2 else 32)
    return Upsertion(name=name, mechanism=mechanism, iterations=iterations, salt=salt, salted_password=salted)


def test_users_are_created_and_deleted() -> None:
    bench = Bench()
    assert bench.alter(upsertion(), upsertion("bob", 2, 16384)) == {"alice": 0, "bob": 0}
    credential = bench.view.image.scram.credentials[1, "alice"]
    keys = scram.keys_of(scram.SCRAM_SHA_256, bytes(32))
    assert credential == (b"salt", keys.stored_key, keys.server_key, 4096)
    assert bench.alter(Deletion(name="alice", mechanism=1), Deletion(name="carol", mechanism=1)) == {
        "alice": 0,
        "carol": ErrorCode.RESOURCE_NOT_FOUND,
    }
    assert bench.written == [RemoveUserScramCredentialRecord(name="alice", mechanism=1)]
    assert list(bench.view.image.scram.credentials) == [(2, "bob")]


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ([upsertion("")], ErrorCode.UNACCEPTABLE_CREDENTIAL),
        ([upsertion("a", 3)], ErrorCode.UNSUPPORTED_SASL_MECHANISM),
        ([Deletion(name="a", mechanism=0)], ErrorCode.UNSUPPORTED_SASL_MECHANISM),
        ([upsertion("a", iterations=4095)], ErrorCode.UNACCEPTABLE_CREDENTIAL),
        ([upsertion("a", iterations=16385)], ErrorCode.UNACCEPTABLE_CREDENTIAL),
        ([upsertion("a", salted=b"")], ErrorCode.UNACCEPTABLE_CREDENTIAL),
        ([upsertion("a", 2, salted=bytes(32))], ErrorCode.UNACCEPTABLE_CREDENTIAL),
        ([upsertion("a", salt=bytes(1025))], ErrorCode.UNACCEPTABLE_CREDENTIAL),
        ([upsertion("a", 1), upsertion("a", 2)], ErrorCode.DUPLICATE_RESOURCE),
        ([Deletion(name="a", mechanism=1), upsertion("a", 1)], ErrorCode.RESOURCE_NOT_FOUND),
    ],
)
def test_users_that_are_refused_leave_others_alone(changes: list[Deletion | Upsertion], code: int) -> None:
    bench = Bench()
    assert bench.alter(upsertion("bob"), *changes) == {"bob": 0, changes[0].name: code}
    assert list(bench.view.image.scram.credentials) == [(1, "bob")]


def test_old_levels_have_neither_users_nor_tokens() -> None:
    old = Bench(level_record(METADATA_VERSION, MetadataVersion.IBP_3_4_IV0))
    assert old.alter(upsertion()) == {"alice": ErrorCode.UNSUPPORTED_VERSION}
    assert create(old).error_code == ErrorCode.UNSUPPORTED_VERSION


def create(
    bench: Bench, requester: str = "User:alice", version: int = 3, **fields: Any
) -> CreateDelegationTokenResponse:
    response = bench.ask(CreateDelegationTokenRequest(max_lifetime_ms=-1, **fields), requester, version)
    assert isinstance(response, CreateDelegationTokenResponse)
    return response


def test_a_user_creates_its_own_token() -> None:
    bench = Bench()
    now_ms = bench.clock.wall_ms()
    response = create(bench, renewers=[Renewer(principal_type="User", principal_name="bob")])
    assert (response.error_code, response.principal_name, response.token_requester_principal_name) == (
        0,
        "alice",
        "alice",
    )
    assert response.issue_timestamp_ms == now_ms
    assert response.expiry_timestamp_ms == now_ms + 4_000
    assert response.max_timestamp_ms == now_ms + 10_000
    assert response.hmac == SECRET.hmac_of(response.token_id)
    token = bench.view.image.delegation_tokens.tokens[response.token_id]
    assert (token.owner, token.requester, token.renewers) == ("User:alice", "User:alice", ("User:bob",))


def test_a_user_creates_a_token_for_another_user() -> None:
    bench = Bench()
    response = create(bench, "User:admin", 1, owner_principal_type="User", owner_principal_name="alice")
    assert (response.principal_name, response.token_requester_principal_name) == ("alice", "")
    (token,) = bench.view.image.delegation_tokens.tokens.values()
    assert (token.owner, token.requester) == ("User:alice", "User:admin")


def test_tokens_that_are_refused() -> None:
    assert (
        create(Bench(settings=ControllerSettings(1, CLUSTER_ID))).error_code == ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED
    )
    bench = Bench()
    group = Renewer(principal_type="Group", principal_name="bob")
    assert create(bench, renewers=[group]).error_code == ErrorCode.INVALID_PRINCIPAL_TYPE
    assert not bench.written


def renew(bench: Bench, hmac: bytes, requester: str, period_ms: int = -1) -> tuple[int, int]:
    response = bench.ask(RenewDelegationTokenRequest(hmac=hmac, renew_period_ms=period_ms), requester)
    assert isinstance(response, RenewDelegationTokenResponse)
    return response.error_code, response.expiry_timestamp_ms


def expire(bench: Bench, hmac: bytes, requester: str, period_ms: int) -> tuple[int, int]:
    response = bench.ask(ExpireDelegationTokenRequest(hmac=hmac, expiry_time_period_ms=period_ms), requester)
    assert isinstance(response, ExpireDelegationTokenResponse)
    return response.error_code, response.expiry_timestamp_ms


def test_tokens_are_renewed_until_their_end() -> None:
    bench = Bench()
    hmac = create(bench, renewers=[Renewer(principal_type="User", principal_name="bob")]).hmac
    began_ms = bench.clock.wall_ms()
    assert renew(bench, hmac, "User:carol") == (ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH, 0)
    assert renew(bench, b"other", "User:alice") == (ErrorCode.DELEGATION_TOKEN_NOT_FOUND, 0)
    bench.clock.now_s += 3
    assert renew(bench, hmac, "User:bob", 2_000) == (0, began_ms + 5_000)
    assert renew(bench, hmac, "User:alice", 9_000) == (0, began_ms + 7_000)
    bench.clock.now_s += 4
    assert renew(bench, hmac, "User:alice") == (0, began_ms + 10_000)
    assert not remove_expired_tokens(bench.view, bench.clock.wall_ms()).records
    bench.clock.now_s += 3.001
    assert renew(bench, hmac, "User:alice") == (ErrorCode.DELEGATION_TOKEN_EXPIRED, 0)
    assert expire(bench, hmac, "User:alice", 1) == (ErrorCode.DELEGATION_TOKEN_EXPIRED, 0)
    bench.write(remove_expired_tokens(bench.view, bench.clock.wall_ms()).records)
    assert not bench.view.image.delegation_tokens.tokens


def test_tokens_can_be_expired() -> None:
    bench = Bench()
    first, second = create(bench), create(bench)
    now_ms = bench.clock.wall_ms()
    assert expire(bench, first.hmac, "User:bob", -1) == (ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH, 0)
    assert expire(bench, first.hmac, "User:alice", 1_000) == (0, now_ms + 1_000)
    assert expire(bench, first.hmac, "User:alice", 2**63 - 1) == (0, now_ms + 10_000)
    assert expire(bench, first.hmac, "User:alice", -1) == (0, now_ms)
    assert bench.written == [RemoveDelegationTokenRecord(token_id=first.token_id)]
    assert expire(bench, first.hmac, "User:alice", -1) == (ErrorCode.DELEGATION_TOKEN_NOT_FOUND, 0)
    assert list(bench.view.image.delegation_tokens.tokens) == [second.token_id]


@pytest.mark.parametrize(
    ("is_enabled", "change", "left"),
    [
        (True, Deletion(name="alice", mechanism=1), ["bob"]),
        (True, upsertion("alice", salted=b"new".ljust(32)), ["bob"]),
        (True, upsertion("root", salted=b"new".ljust(32)), []),
        (True, upsertion("alice", mechanism=2), ["alice", "bob", "carol"]),
        (True, upsertion("alice", iterations=1), ["alice", "bob", "carol"]),
        (False, Deletion(name="alice", mechanism=1), ["alice", "bob", "carol"]),
    ],
)
def test_tokens_end_with_the_password(is_enabled, change, left):
    bench = Bench(settings=SETTINGS._replace(revokes_tokens=is_enabled, super_users={"User:root"}))
    bench.alter(upsertion("alice"), upsertion("root"))
    for owner, requester in (("alice", "bob"), ("bob", "bob"), ("carol", "alice")):
        request = CreateDelegationTokenRequest(owner_principal_type="User", owner_principal_name=owner)
        bench.ask(request, f"User:{requester}")
    bench.alter(change)
    tokens = bench.view.image.delegation_tokens.tokens.values()
    assert sorted(each.owner.removeprefix("User:") for each in tokens) == left
