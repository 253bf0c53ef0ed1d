"""Reports requests and records that the brokers keep refusing or dropping.

Apache Kafka brokers do not report their refusals.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from admin.acl_syntax import operation_word
from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.findings.addresses import suggest_command
from admin.diagnosis.grants import CommandFormatter, chain_changes, is_of_registry, name_resource, suggest_grants
from admin.diagnosis.remedy import Advice, advise, as_root, join_steps
from admin.diagnosis.setups import is_generated
from admin.diagnosis.snapshot import Broker, Snapshot
from admin.generated_passwords import is_generated_password
from admin.revocation import ADMIN_USER, REGISTRY_USER
from client.advice import shell_quote
from common.quantities import duration_text, pluralize
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode
from protocol.extensions.member_refusals import (
    SESSION_TIMEOUT_REMEDY,
    MemberCause,
    explain_member_refusal,
    find_member_cause,
)
from protocol.extensions.refusals import Refusal, RefusalKey, RefusalKind
from protocol.sasl.scram import SCRAM_SHA_512

_Description = tuple[str, Advice]
"""The text and the remedy of a finding."""

RECENT_S: Final = 600
REASONS_NAMED: Final = 3
MEBIBYTE: Final = 2**20
_INVALID_REQUESTS: Final = {
    ErrorCode.INVALID_RECORD: (
        "the user {user} writes invalid records to {names}",
        "give each record a key if the topic is compacted. Otherwise the producer's error names the cause",
    ),
    ErrorCode.INVALID_TIMESTAMP: (
        "the user {user} writes records with timestamps out of range to {names}",
        "correct the producer's clock, and use milliseconds; or raise the topic's message.timestamp.after.max.ms or "
        "message.timestamp.before.max.ms",
    ),
    ErrorCode.INVALID_SESSION_TIMEOUT: (
        "a consumer cannot join the group {group} with its session timeout",
        SESSION_TIMEOUT_REMEDY,
    ),
    ErrorCode.INVALID_TRANSACTION_TIMEOUT: (
        "the producer with the transactional id {names} cannot start with its transaction timeout",
        "lower its transaction.timeout.ms, or raise the brokers' transaction.max.timeout.ms",
    ),
    ErrorCode.UNSUPPORTED_SASL_MECHANISM: (
        "a client at {addresses} tries to log in with {names}, which is not enabled",
        "set its SASL mechanism to one of the listener's sasl.enabled.mechanisms (after `init`, SCRAM-SHA-512)",
    ),
}
"""Maps the error code of an invalid request to the text and remedy of a `doctor` finding."""
_OTHER_INVALID_REQUEST: Final = ("a client's requests fail with {error}", "check the applications' logs for the cause")


def find(snapshot: Snapshot) -> Iterator[Finding]:
    rows = []
    for broker in snapshot.brokers:
        for each in broker.refusals or ():
            if each.key.kind is RefusalKind.CRASH and each.is_problem:
                yield _describe_crashes(broker, each)
            elif each.is_problem or _is_of_deleted_user(each) or (_has_note(each.key) and each.last_age_s < RECENT_S):
                rows.append(each)
    # A client also sends its lookups to brokers that do not see it write or read.
    harmless = {each.key for each in rows if each.is_client_working}
    rows = [replace(each, is_problem=False) if each.key in harmless else each for each in rows]
    yield from describe_refusals(rows, partial(suggest_command, snapshot), has_client_folders=is_generated(snapshot))
    if any(each.refusals is None for each in snapshot.brokers):
        yield Finding(
            kinds.REFUSALS_HIDDEN,
            Severity.NOTE,
            "refused requests, dropped records and crashes are not checked, because only administrators may see them",
            "check as a user who may alter the cluster (--command-config)",
        )


def _has_note(key: RefusalKey) -> bool:
    """Whether a single rejected request of this kind is enough for `doctor` to show a note.

    One request is enough if an ACL denied it, or if a coordinator rejected a group member. However, the fencing of a
    static member gets no note. Such fencing is normal when a new instance of an application starts before the old
    instance stops.
    """
    return key.kind is RefusalKind.DENIAL or find_member_cause(key) not in (None, MemberCause.INSTANCE_ID_FENCED)


def _describe_crashes(broker: Broker, row: Refusal) -> Finding:
    return Finding(
        kinds.NODE_CRASHES,
        Severity.NOTE,
        f"broker {broker.id} on {broker.host} keeps crashing: it has started {row.count} times within an hour without "
        f"a clean stop, last {duration_text(row.last_age_s)} ago",
        advise(
            "check its log just before each start, and check on that machine whether it runs out of memory",
            "sudo journalctl -k -g 'out of memory'",
        ),
        str(broker.id),
    )


def describe_refusals(
    rows: Iterable[Refusal], command: CommandFormatter, *, has_client_folders: bool = False
) -> Iterator[Finding]:
    """Yields findings for the refused requests, grouped by kind of refusal and by user, group or transactional id.

    Rows that report a crash are skipped.
    """
    related: dict[tuple[RefusalKind, str, bool], list[Refusal]] = {}
    for each in rows:
        key = each.key
        if key.kind is not RefusalKind.CRASH:
            is_of_offsets = key.kind is RefusalKind.EXPIRED and key.resource is ResourceType.GROUP
            related.setdefault((key.kind, key.principal or key.group or key.name, is_of_offsets), []).append(each)
    for (kind, owner, is_of_offsets), alike in sorted(related.items()):
        key = alike[0].key
        found = kinds.find_kind(kind, like=kinds.REQUESTS_INVALID)
        severity = Severity.NOTE
        is_problem = any(each.is_problem for each in alike)
        if any(map(_is_of_deleted_user, alike)):
            if is_problem:
                # A script that changes a password ends with the deletion, and must be able to see that it has failed.
                severity = Severity.WARNING
            else:
                found = kinds.LOGIN_REFUSED_RECENTLY
            text, remedy = _describe_deleted_user(alike, command, has_client_folders)
        elif kind is RefusalKind.LOGIN:
            text, remedy = _describe_logins(alike, command, has_client_folders)
        elif is_of_offsets:
            found = kinds.OFFSETS_EXPIRED
            text, remedy = _describe_expired_offsets(alike, command)
        else:
            text, remedy = _DESCRIPTIONS[kind](alike, command)
        if not is_problem:
            if kind is RefusalKind.DENIAL:
                found = kinds.DENIED_RECENTLY
            elif find_member_cause(key) is not None:
                found = kinds.MEMBER_REJECTED_RECENTLY
        yield Finding(
            found,
            severity,
            f"{text}, last {duration_text(min(each.last_age_s for each in alike))} ago",
            remedy,
            owner,
            group=key.group or None,
            user=_name_user(alike) or None,
        )


def _name_user(rows: Sequence[Refusal]) -> str:
    return rows[0].key.principal.removeprefix("User:")


def _name_topics(rows: Sequence[Refusal]) -> str:
    return some(sorted({each.key.name for each in rows}))


def _count(rows: Sequence[Refusal], noun: str = "time") -> str:
    return pluralize(sum(each.count for each in rows), noun)


def _list_remedies(remedies: Sequence[str]) -> Advice:
    *others, last = [remedies[0], *(f"Also {each}" for each in remedies[1:])]
    return join_steps(*(f"{each}." for each in others), last)


def _describe_attempts(rows: Sequence[Refusal]) -> str:
    return f"has failed to log in {_count(rows)} from {some(sorted({each.address for each in rows}))}"


def _describe_logins(rows: Sequence[Refusal], command: CommandFormatter, has_client_folders: bool) -> _Description:
    user = _name_user(rows)
    text = f"the user {user} {_describe_attempts(rows)}"
    remedy: Advice = "give that application the user's current password and SASL mechanism, and restart it"
    if user in (ADMIN_USER, REGISTRY_USER):
        return text, remedy  # The nodes' own files have these passwords too.
    by_hand = chain_changes(command("user", "password", names=[user]))
    by_client = as_root(f"barnabas client {shell_quote(user)} --new-password")
    iterations = rows[0].scram_iterations
    if not iterations:
        return text, f"{remedy}. The user has no SCRAM password: that of PLAIN is in the brokers' JAAS configuration"
    if SCRAM_SHA_512.name not in iterations:  # `user password` adds no mechanism.
        recreate = advise(
            f"The user has no password for {SCRAM_SHA_512.name}, the only mechanism after `init`. If the application "
            "needs it, create the user again, which keeps its ACLs",
            chain_changes(*(command("user", each, names=[user]) for each in ("delete", "create"))),
        )
        remedy = join_steps(remedy, recreate, "Otherwise the application must use SCRAM-SHA-256")
    lost = "If the password is lost, make a new one for all applications of this user"
    renew = advise(lost, by_client if has_client_folders and is_generated_password(iterations) else by_hand)
    return text, join_steps(remedy, renew)


def _is_of_deleted_user(row: Refusal) -> bool:
    """Whether these are failed logins of a user that had been deleted, and has not been created again."""
    return row.key.kind is RefusalKind.LOGIN and bool(row.detail) and not row.scram_iterations


def _describe_deleted_user(
    rows: Sequence[Refusal], command: CommandFormatter, has_client_folders: bool
) -> _Description:
    user = _name_user(rows)
    by_hand = chain_changes(command("user", "create", names=[user]))
    return f"the deleted user {user} {_describe_attempts(rows)}", join_steps(
        "give that application the login that has replaced this user and restart it, or stop it.",
        advise(
            "If the deletion was a mistake, create the user again, and give the application its new password",
            as_root(f"barnabas client {shell_quote(user)}") if has_client_folders else by_hand,
        ),
    )


def _describe_denials(rows: Sequence[Refusal], command: CommandFormatter) -> _Description:
    actions = some(sorted({_name_action(each.key) for each in rows}))
    is_deliberate = any(each.deny_acls for each in rows)
    return (
        f"the user {_name_user(rows)} may not {actions}{' (an ACL denies it)' * is_deliberate}, "
        f"and has tried {_count(rows)}",
        suggest_grants(rows, command),
    )


def _name_action(key: RefusalKey) -> str:
    if key.operation is Operation.IDEMPOTENT_WRITE:
        return "write to any topic"
    verbs = {Operation.DESCRIBE: "use", Operation.DESCRIBE_CONFIGS: "read the settings of"}
    verb = verbs.get(key.operation) or operation_word(key.operation)
    return f"{verb} schemas in the registry" if is_of_registry(key) else " ".join((verb, *name_resource(key)))


def _describe_oversized(rows: Sequence[Refusal], command: CommandFormatter) -> _Description:
    sizes = {each.key.name: each.size_bytes for each in sorted(rows, key=lambda each: each.size_bytes)}
    # Later batches may be larger, and producers fill them up to about 1 MB.
    commands = [
        command("config", "set", "topic", names=[topic, f"max.message.bytes={(2 * size // MEBIBYTE + 1) * MEBIBYTE}"])
        for topic, size in sizes.items()
    ]
    return (
        f"the user {_name_user(rows)} writes records that are too large for {_name_topics(rows)}: batches of up to "
        f"{max(sizes.values())} bytes were rejected {_count(rows)}",
        advise("send smaller records, or raise the limit", chain_changes(*commands)),
    )


def _describe_invalid(rows: Sequence[Refusal], command: CommandFormatter) -> _Description:
    texts, remedies = [], []
    for error in sorted({each.key.error for each in rows}):
        alike = [each for each in rows if each.key.error is error]
        template, remedy = _INVALID_REQUESTS.get(error, _OTHER_INVALID_REQUEST)
        text = template.format(
            user=_name_user(alike),
            names=_name_topics(alike),
            group=alike[0].key.group,
            addresses=some(sorted({each.address for each in alike})),
            error=error.name,
        )
        texts.append(text)
        remedies.append(remedy)
    return f"{'; '.join(texts)}: it was rejected {_count(rows)}", _list_remedies(remedies)


def _describe_members(rows: Sequence[Refusal], command: CommandFormatter) -> _Description:
    explained = [explain_member_refusal(each.key, each.detail) for each in rows]
    reasons, remedies = (list(dict.fromkeys(texts)) for texts in zip(*explained, strict=True))
    addresses = sorted({each.address for each in rows if each.address})
    member = f"a member at {some(addresses)}" if addresses else "a member"
    verb = "rejects" if any(each.is_problem for each in rows) else "rejected"  # It may have been corrected since.
    return (
        f"the group {rows[0].key.group} {verb} {member}, because {'; '.join(reasons[:REASONS_NAMED])}: "
        f"it was rejected {_count(rows)}",
        _list_remedies(remedies),
    )


def _describe_dropped_jobs(rows: Sequence[Refusal], command: CommandFormatter) -> _Description:
    group = rows[0].key.group
    topic = f"dlq.{rows[0].key.name}"
    create = command("topic", "create", "-c", "errors.deadletterqueue.group.enable=true", names=[topic])
    settings = [f"errors.deadletterqueue.topic.name={topic}", "errors.deadletterqueue.copy.record.enable=true"]
    return (
        f"the queue {group} has dropped {_count(rows, 'job')} of {_name_topics(rows)} that failed in every delivery",
        advise(
            "check its workers' logs for the cause, and keep such jobs as dead letters",
            chain_changes(create),
            chain_changes(command("config", "set", "group", names=[group, *settings])),
        ),
    )


def _describe_failing_jobs(rows: Sequence[Refusal], command: CommandFormatter) -> _Description:
    group = rows[0].key.group
    return (
        f"the queue {group} has given up on {_count(rows, 'job')} of {_name_topics(rows)} in a row",
        advise(
            "check its workers' logs for the cause. Once they are repaired, retry its dead letters, if it keeps any",
            command("group", "replay", names=[group]),
        ),
    )


def _describe_timeouts(rows: Sequence[Refusal], command: CommandFormatter) -> _Description:
    name = rows[0].key.name
    return (
        f"the producer with the transactional id {name} has lost {_count(rows, 'transaction')} to its timeout",
        advise(
            "check its log for why it does not commit, or raise its transaction.timeout.ms. For details",
            command("explain", "transaction", names=[name]),
        ),
    )


def _describe_expired(rows: Sequence[Refusal], command: CommandFormatter) -> _Description:
    group = rows[0].key.group
    keep = [
        command("config", "set", "topic", names=[topic, "retention.ms=-1", "retention.bytes=-1"])
        for topic in sorted({each.key.name for each in rows})
    ]
    has, read = ("may have", "committed") if all(each.key.is_uncertain for each in rows) else ("has", "read")
    return (
        f"the group {group} {has} lost up to {_count(rows, 'record')} of {_name_topics(rows)}, "
        f"which were deleted before it had {read} them",
        join_steps(
            advise("start or repair its consumers. For details", command("explain", "group", names=[group])),
            advise("Until they have caught up, keep all records if the disk has room", chain_changes(*keep)),
        ),
    )


def _describe_expired_offsets(rows: Sequence[Refusal], command: CommandFormatter) -> _Description:
    group = rows[0].key.group
    topics = [f"--topic={topic}" for topic in sorted({each.key.name for each in rows})]
    seek = command("group", "seek", *topics, "--to=start", names=[group])
    return (
        f"the stopped group {group} has lost its position in {_name_topics(rows)}, where up to "
        f"{_count(rows, 'record')} waited for it: its offsets have expired",
        join_steps(
            "its next start follows auto.offset.reset, and may skip those records. The log of its coordinator has the "
            "old offsets, in a line with 'have expired while records wait'.",
            advise("To read all remaining records, even the processed ones, run this before that start", seek),
        ),
    )


_DESCRIPTIONS: Final = {
    RefusalKind.DENIAL: _describe_denials,
    RefusalKind.TOO_LARGE: _describe_oversized,
    RefusalKind.INVALID: _describe_invalid,
    RefusalKind.JOBS_DROPPED: _describe_dropped_jobs,
    RefusalKind.JOBS_FAILING: _describe_failing_jobs,
    RefusalKind.TRANSACTION_TIMEOUT: _describe_timeouts,
    RefusalKind.EXPIRED: _describe_expired,
    RefusalKind.MEMBER: _describe_members,
}
"""Maps each kind of refusal to a function that returns the text and remedy of a `doctor` finding."""
