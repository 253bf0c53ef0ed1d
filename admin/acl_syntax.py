"""Parses and prints the ACL syntax of the commands: `User:alice read,write topic orders group readers-*`.

A name that ends with `*` is a prefix, and `*` alone is the wildcard. This module does no I/O.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from client.acls import Entry, Pattern
from client.name_matching import did_you_mean
from protocol.acls import CLUSTER_NAME, WILDCARD, Operation, PatternType, Permission, ResourceType
from protocol.operations import OPERATIONS

KINDS: Final = {
    "topic": ResourceType.TOPIC,
    "group": ResourceType.GROUP,
    "cluster": ResourceType.CLUSTER,
    "transactional-id": ResourceType.TRANSACTIONAL_ID,
    "token": ResourceType.DELEGATION_TOKEN,
    "user": ResourceType.USER,
}
_KIND_WORDS: Final = {kind: word for word, kind in KINDS.items()}
OPERATION_WORDS: Final = {each.name.lower().replace("_", "-"): each for each in Operation if each is not Operation.ANY}
ROLES: Final = {
    "produce": {
        ResourceType.TOPIC: (Operation.WRITE, Operation.DESCRIBE, Operation.CREATE),
        ResourceType.TRANSACTIONAL_ID: (Operation.WRITE, Operation.DESCRIBE),
    },
    "consume": {
        ResourceType.TOPIC: (Operation.READ, Operation.DESCRIBE),
        ResourceType.GROUP: (Operation.READ,),
    },
}
"""The operations that each role (`produce` or `consume`) stands for, by resource type."""


class AclSyntaxError(Exception):
    """The words of an ACL command cannot be parsed."""


class AclSpec(NamedTuple):
    """A parsed ACL description. Omitted parts are empty or None."""

    principal: str | None
    operations: tuple[str, ...]
    patterns: tuple[Pattern, ...]


def parse(words: Sequence[str]) -> AclSpec:
    """Parses [PRINCIPAL] [OPERATION,...] [KIND NAME]... Raises AclSyntaxError."""
    left = list(words)
    principal = left.pop(0) if left and ":" in left[0] else None
    operations: tuple[str, ...] = ()
    if left and left[0] not in KINDS:
        operations = tuple(word.strip().lower() for word in left.pop(0).split(","))
        for word in operations:
            if word not in OPERATION_WORDS and word not in ROLES:
                raise AclSyntaxError(_suggest_word(word, is_first=principal is None))
    patterns = []
    while left:
        kind = left.pop(0)
        if kind not in KINDS:
            raise AclSyntaxError(
                f"{kind}: after the operations comes a resource: {', '.join(KINDS)}{did_you_mean(kind, KINDS)}"
            )
        if kind == "cluster":
            patterns.append(Pattern(ResourceType.CLUSTER, CLUSTER_NAME, PatternType.LITERAL))
        elif left:
            patterns.append(parse_pattern(KINDS[kind], left.pop(0)))
        else:
            raise AclSyntaxError(f"{kind}: name a {kind}; * means all")
    return AclSpec(principal, operations, tuple(patterns))


def _suggest_word(word: str, *, is_first: bool) -> str:
    legal = (*ROLES, *OPERATION_WORDS)
    who = f"; or User:{word}, if you mean a user" if is_first else ""
    return f"{word} is not an operation: there are {', '.join(legal)}{did_you_mean(word, legal)}{who}"


def parse_pattern(kind: ResourceType, name: str) -> Pattern:
    if name != WILDCARD and name.endswith(WILDCARD):
        return Pattern(kind, name[:-1], PatternType.PREFIXED)
    return Pattern(kind, name, PatternType.LITERAL)


def entries(wanted: AclSpec, permission: Permission, host: str) -> dict[Pattern, list[Entry]]:
    """Returns the ACLs that `wanted` describes. Raises AclSyntaxError if `wanted` is incomplete or inconsistent."""
    if wanted.principal is None:
        raise AclSyntaxError("name a user, as in User:alice; User:* means everybody")
    if not wanted.operations:
        raise AclSyntaxError(f"name operations: {', '.join((*ROLES, *OPERATION_WORDS))}")
    if not wanted.patterns:
        raise AclSyntaxError("name a resource, as in: topic orders")
    return {
        pattern: [
            Entry(wanted.principal, host, operation, permission)
            for operation in dict.fromkeys(
                each
                for word in wanted.operations
                if not _is_for_others(word, pattern, wanted)
                for each in _operations(word, pattern)
            )
        ]
        for pattern in wanted.patterns
    }


def _is_for_others(word: str, pattern: Pattern, wanted: AclSpec) -> bool:
    """Whether `word` is a role that is meant only for resources other than `pattern`.

    A role is `produce` or `consume`. One command (`wanted`) can name several roles and resources, as in
    `produce,consume topic orders group readers`. Here `consume` applies to both resources, but `produce` applies only
    to the topic. So the result is True for `produce` and the group `readers`.
    """
    return (
        word in ROLES
        and pattern.type not in ROLES[word]
        and any(pattern.type in ROLES.get(other, ()) for other in wanted.operations)
        and any(each.type in ROLES[word] for each in wanted.patterns)
    )


def _operations(word: str, pattern: Pattern) -> Sequence[Operation]:
    """Returns the ACL operations that `word` stands for on the resource `pattern`.

    `word` is either a single operation such as `read`, or a role such as `produce`. Raises AclSyntaxError if `word`
    does not apply to this type of resource.
    """
    kind = _KIND_WORDS[pattern.type]
    if word in ROLES:
        if pattern.type not in ROLES[word]:
            fitting = " or ".join(_KIND_WORDS[each] for each in ROLES[word])
            raise AclSyntaxError(f"{word} is about a {fitting}, not a {kind}")
        return ROLES[word][pattern.type]
    operation = OPERATION_WORDS[word]
    known = (*OPERATIONS[pattern.type], Operation.ALL)
    if operation not in known:
        legal = ", ".join(word for word, each in OPERATION_WORDS.items() if each in known)
        raise AclSyntaxError(f"{word} is not an operation on a {kind}: there are {legal}")
    return [operation]


def matches_spec(wanted: AclSpec, pattern: Pattern, entry: Entry, *, with_wider: bool) -> bool:
    """Whether an existing ACL (`pattern` and `entry`) matches the user's filter `wanted`.

    Parts that the filter omits match anything. With `with_wider`, a filter for the topic `orders` also matches ACLs on
    the wildcard `*` and on the prefix `ord`.
    """
    if wanted.principal not in (None, entry.principal):
        return False
    if wanted.patterns and not any(
        covers(pattern, each) if with_wider else pattern == each for each in wanted.patterns
    ):
        return False
    return not wanted.operations or any(
        entry.operation in ROLES[word].get(pattern.type, ())
        if word in ROLES
        else entry.operation == OPERATION_WORDS[word]
        for word in wanted.operations
    )


def covers(pattern: Pattern, wanted: Pattern) -> bool:
    """Whether `pattern` matches every resource that `wanted` matches."""
    assert pattern.name is not None and wanted.name is not None
    if pattern.type != wanted.type:
        return False
    if pattern.pattern is PatternType.PREFIXED:
        return wanted.name.startswith(pattern.name)
    return pattern.name == WILDCARD or pattern == wanted


def kind_word(pattern: Pattern) -> str:
    return _KIND_WORDS[pattern.type]


def name_word(pattern: Pattern) -> str:
    return f"{pattern.name}{WILDCARD if pattern.pattern is PatternType.PREFIXED else ''}"


def operation_word(operation: Operation) -> str:
    return operation.name.lower().replace("_", "-")
