"""Chooses the ACLs of an application's user. The functions do no I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Set
from typing import Final, NamedTuple

from admin.acl_rules import Rule, find_rules
from admin.acl_syntax import covers, name_word
from client.acls import Entry, Pattern
from commands.setup.users import REGISTRY_GROUP, SCHEMAS
from protocol.acls import CLUSTER_NAME, WILDCARD, Operation, PatternType, Permission, ResourceType
from protocol.internal_topics import INTERNAL_TOPICS, REPLAYS_TOPIC, SCHEMAS_TOPIC


def _match_name(kind: ResourceType, name: str) -> Pattern:
    return Pattern(kind, name, PatternType.LITERAL)


DEAD_LETTERS: Final = "dlq"
"""The prefix of dead letter topics' names. By default, Kafka requires such a name to begin with `dlq.`."""
_KINDS: Final = (ResourceType.TOPIC, ResourceType.GROUP, ResourceType.TRANSACTIONAL_ID)
READ_SCHEMAS: Final = Rule(SCHEMAS, Operation.READ)
WRITE_SCHEMAS: Final = Rule(SCHEMAS, Operation.WRITE)
ALL_NAMES: Final = frozenset(Rule(_match_name(kind, WILDCARD), Operation.ALL) for kind in _KINDS)
MONITORING: Final = frozenset(
    {
        Rule(_match_name(ResourceType.TOPIC, WILDCARD), Operation.DESCRIBE),
        Rule(_match_name(ResourceType.GROUP, WILDCARD), Operation.DESCRIBE),
        Rule(_match_name(ResourceType.CLUSTER, CLUSTER_NAME), Operation.DESCRIBE),
    }
)


class RequestedAccess(NamedTuple):
    given: Set[Rule] = frozenset()
    """The ACLs that replace a new user's own prefix: those of the user named by `--like`, or of `--read-only`."""
    all_topics: bool = False
    monitors: bool = False
    registers_schemas: bool = False
    dead_letters: bool = True
    """Whether the client may be given access to the dead letter topics `dlq.NAME.*`, where NAME is the client's name.

    False if that prefix is already in use.
    """
    updates_folder: bool = False
    """Whether `--update-settings` is updating client settings that were written by an older release.

    Older releases gave a client no ACL for its dead letter topics, so the update may add that ACL.
    """
    updates_settings: bool = False


def choose_rules(name: str, present: Set[Rule], requested: RequestedAccess, *, is_new: bool) -> set[Rule]:
    """Returns the complete set of ACL rules that an application's user should have.

    An existing user keeps its `present` rules, and gains only what is `requested`. The user does not get a new user's
    default rules again, because the administrator may have removed them on purpose.
    """
    rules = {*present, *requested.given}
    gets_own_prefix = is_new and not requested.given
    if gets_own_prefix:
        # A name has no dot, so no client's prefix covers that of another.
        rules |= {*_allow_prefix(f"{name}."), READ_SCHEMAS}
    lacks_only_dead_letters = requested.updates_folder and _allow_prefix(f"{name}.") <= present
    if requested.dead_letters and (gets_own_prefix or lacks_only_dead_letters):
        rules.add(Rule(Pattern(ResourceType.TOPIC, f"{DEAD_LETTERS}.{name}.", PatternType.PREFIXED), Operation.ALL))
    if requested.monitors:
        rules |= MONITORING
    if requested.all_topics:
        rules |= ALL_NAMES | _deny_internal_names()
    # A denial overrides every permission, so the wildcard's exception must go when the user may register schemas.
    no_writing = WRITE_SCHEMAS._replace(permission=Permission.DENY)
    if requested.registers_schemas:
        rules.add(WRITE_SCHEMAS)
        # Without the other exceptions beside it, the denial is the owner's.
        if rules >= ALL_NAMES or rules >= _deny_internal_names():
            rules.discard(no_writing)
    elif requested.all_topics and WRITE_SCHEMAS not in rules:
        rules.add(no_writing)
    if (requested.given or requested.updates_settings) and is_read_only(rules):
        rules.add(_allow_reader_group(name))
    return rules


def name_reader_group(name: str) -> str:
    """Returns the group.id for a read-only login. librdkafka needs one, and Describe on it, even for `assign`."""
    return f"{name}.read-only"


def _allow_reader_group(name: str) -> Rule:
    return Rule(_match_name(ResourceType.GROUP, name_reader_group(name)), Operation.DESCRIBE)


def is_read_only(rules: Set[Rule]) -> bool:
    return not select_changing(rules) and bool(find_readable_topics(rules))


def has_reader_group(name: str, rules: Set[Rule]) -> bool:
    return is_read_only(rules) and _allow_reader_group(name) in rules


def choose_reading_rules(topics: Collection[Pattern], readers: Iterable[str]) -> set[Rule]:
    """Returns the ACLs with which a person can look at `topics` and at their groups, which are the `readers` and those
    with the topics' prefix. Groups get no Read, because that allows committing offsets and joining.
    """
    groups = [each._replace(type=ResourceType.GROUP) for each in topics if name_word(each).endswith(WILDCARD)]
    named = (_match_name(ResourceType.GROUP, each) for each in readers if each not in ("", WILDCARD))
    groups += [group for group in named if not any(covers(each, group) for each in groups)]
    return {
        READ_SCHEMAS,
        *(Rule(each, operation) for each in topics for operation in (Operation.READ, Operation.DESCRIBE_CONFIGS)),
        *(Rule(each, operation) for each in groups for operation in (Operation.DESCRIBE, Operation.DESCRIBE_CONFIGS)),
        *(
            rule
            for rule in _deny_internal_names()
            if rule.operation is Operation.ALL and any(covers(each, rule.pattern) for each in (*topics, *groups))
        ),
    }


def select_changing(rules: Iterable[Rule]) -> set[Rule]:
    """Returns the rules that allow any change."""
    return {
        each
        for each in rules
        if each.permission is Permission.ALLOW
        and each.operation not in (Operation.DESCRIBE, Operation.DESCRIBE_CONFIGS)
        and (each.operation, each.pattern.type) != (Operation.READ, ResourceType.TOPIC)
    }


def find_readable_topics(rules: Iterable[Rule]) -> list[str]:
    readable = (each.pattern for each in rules if each == Rule(each.pattern, Operation.READ) and each != READ_SCHEMAS)
    return sorted(name_word(each) for each in readable if each.type is ResourceType.TOPIC)


def find_schema_denials(acls: Mapping[Pattern, Iterable[Entry]], name: str, rules: Set[Rule]) -> dict[str, set[Rule]]:
    """Returns the deny ACLs that forbid the user `name` to register schemas.

    The result has up to two keys: `name` for the user's own ACLs, and `*` for the ACLs that apply to all users. A key
    without deny ACLs is left out.

    The user's own ACLs are taken from `rules`. The ACLs for `*` are taken from `acls`.
    """
    by_user = {name: rules, WILDCARD: find_rules(acls, WILDCARD)}
    return {user: found for user, own in by_user.items() if (found := set(filter(_denies_registering, own)))}


def _denies_registering(rule: Rule) -> bool:
    denies_writing = rule.permission is Permission.DENY and rule.operation in (Operation.WRITE, Operation.ALL)
    return denies_writing and covers(rule.pattern, SCHEMAS)


def _allow_prefix(prefix: str) -> set[Rule]:
    return {Rule(Pattern(kind, prefix, PatternType.PREFIXED), Operation.ALL) for kind in _KINDS}


def _deny_internal_names() -> set[Rule]:
    """Returns the deny ACLs that keep a client with wildcard access away from internal topics and the schema registry's
    group.

    The topics are listed by name. Denying the prefix `__` would also block framework topics such as
    `__debezium-heartbeat`.
    """
    topics = {*INTERNAL_TOPICS, REPLAYS_TOPIC} - {SCHEMAS_TOPIC}
    hidden = [REGISTRY_GROUP, *(_match_name(ResourceType.TOPIC, each) for each in topics)]
    changes = (Operation.CREATE, Operation.DELETE, Operation.ALTER, Operation.ALTER_CONFIGS)
    return {
        *(Rule(pattern, Operation.ALL, Permission.DENY) for pattern in hidden),
        *(Rule(SCHEMAS, operation, Permission.DENY) for operation in changes),
    }


def find_prefixes(rules: Set[Rule]) -> list[str]:
    """Returns each name prefix for which `rules` allow all operations on topics, groups and transactional ids."""
    names = {each.pattern.name for each in rules}
    return sorted(name for name in names if name and _allow_prefix(name) <= rules)
