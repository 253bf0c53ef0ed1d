"""Builds the ACL commands that grant a user the access that was denied. Pure.

A client stops at its first denial, often Describe, so the denials do not show everything that the client needs. The
commands therefore grant a whole role, such as `produce` or `consume`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple, Protocol

from msgspec.structs import replace

from admin.acl_syntax import kind_word, name_word, operation_word
from admin.diagnosis.remedy import Advice, Command, advise, join_steps
from client.acls import Pattern
from protocol.acls import WILDCARD, Operation, PatternType, ResourceType
from protocol.extensions.refusals import NAME_CHARACTERS_MAX, Refusal, RefusalKey
from protocol.internal_topics import SCHEMAS_TOPIC


class CommandFormatter(Protocol):
    def __call__(self, *words: str, names: Sequence[str] = ()) -> str: ...


class _Role(NamedTuple):
    words: str
    needs: tuple[Operation, ...]


_PRODUCER: Final = _Role("produce,describe-configs", (Operation.WRITE,))
_CONSUMER: Final = _Role("consume,describe-configs", (Operation.READ,))
_OWNER: Final = _Role("produce,consume,describe-configs", (Operation.READ, Operation.WRITE))
_BY_RESOURCE: Final = {
    ResourceType.GROUP: _Role("consume", (Operation.READ,)),
    ResourceType.TRANSACTIONAL_ID: _Role("produce", (Operation.WRITE,)),
}


def chain_changes(*lines: str) -> Command:
    """Returns one line that runs commands which change the cluster's metadata, and stops at the first failure."""
    return Command(" && ".join(lines), needs_quorum=True)


def name_resource(key: RefusalKey) -> tuple[str, str]:
    return kind_word(Pattern(key.resource, key.name, PatternType.LITERAL)), key.name


def is_of_registry(key: RefusalKey) -> bool:
    return key.resource is ResourceType.TOPIC and key.name == SCHEMAS_TOPIC


def suggest_grants(denials: Sequence[Refusal], command: CommandFormatter) -> Advice:
    """Returns advice for one user's denied requests: the ACL commands that would grant the missing access.

    A denied Metadata request does not show whether the user wants to write or to read. The advice then has a command
    for each case.
    """
    named = [each for each in denials if each.key.operation is not Operation.IDEMPOTENT_WRITE]
    has_topic = any(each.key.resource is ResourceType.TOPIC and not is_of_registry(each.key) for each in named)
    if len(named) == len(denials) or has_topic:
        return _suggest_for_names(named, command)
    # The request for a producer id names no topic.
    unnamed = next(each for each in denials if each not in named)
    example = replace(unnamed, key=replace(unnamed.key, name="TOPIC", operation=Operation.WRITE))
    return join_steps(_suggest_for_names([*named, example], command), "Replace TOPIC with the topic that it writes to")


def _suggest_for_names(denials: Sequence[Refusal], command: CommandFormatter) -> Advice:
    literal = [each for each in denials if _is_literal(each.key.name) and _is_literal(each.key.principal)]
    if not literal:
        return "give the application a name that is short and printable, and does not end with *"
    writing, reading = (_build_commands(literal, role, command) for role in (_PRODUCER, _CONSUMER))
    if writing == reading:
        return advise("correct the application, or allow it", writing)
    return join_steps(
        "correct the application, or allow it", advise("If it writes", writing), advise("If it reads", reading)
    )


def _is_literal(name: str) -> bool:
    """Whether a resource name can safely be put into a suggested ACL command.

    The name comes from a denied request, so the client chose it. A client must not be able to slip a wildcard into a
    command that the administrator will run.
    """
    return len(name) < NAME_CHARACTERS_MAX and name.isprintable() and not name.endswith(WILDCARD)


def _choose_role(key: RefusalKey, assumed: _Role) -> _Role:
    only_denied = _Role(operation_word(key.operation), ())
    if key.is_optional or is_of_registry(key) or key.operation is Operation.TWO_PHASE_COMMIT:
        return only_denied
    of_topic = {Operation.WRITE: _PRODUCER, Operation.READ: _CONSUMER, Operation.CREATE: _OWNER}
    return _BY_RESOURCE.get(key.resource) or of_topic.get(key.operation, assumed)


def _build_commands(denials: Sequence[Refusal], assumed: _Role, command: CommandFormatter) -> Command:
    commands = []
    resources: dict[str, set[tuple[str, str]]] = {}
    for each in denials:
        role = _choose_role(each.key, assumed)
        resources.setdefault(role.words, set()).add(name_resource(each.key))
        for acl in each.deny_acls:
            if acl.operation in (Operation.ALL, Operation.DESCRIBE, each.key.operation, *role.needs):
                pattern = Pattern(each.key.resource, acl.name, acl.pattern_type)
                words = [acl.principal, operation_word(acl.operation), kind_word(pattern), name_word(pattern)]
                commands.append(command("acl", "remove", "--only-deny", names=words))
    for operations, named in sorted(resources.items()):
        words = [word for resource in sorted(named) for word in resource]
        commands.append(command("acl", "allow", names=[denials[0].key.principal, operations, *words]))
    return chain_changes(*dict.fromkeys(commands))
