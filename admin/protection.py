"""Protects topics, ends their protection, and finds out which are protected. The nodes enforce the rule
(`config/protection.py`).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from admin.settings import SOURCES
from client.advice import command
from client.client import Client
from client.cluster import brokers as list_brokers
from client.configs import BROKER, TOPIC, Resource, alter_many_configs, describe_broker_configs, describe_configs
from client.errors import ClientError, RefusedError, UnreachableError
from client.topics import topic_names
from common.listing import some_of
from config.protection import PROTECTED, describe_refusal, describe_segment_list_refusal, is_tiered, list_stored_keys
from config.retention import RETENTION_KEYS, TIERED
from config.retention_hold import HELD, RETENTION_MS, is_held
from protocol.errors import ErrorCode
from protocol.extensions.protection import PROTECTED_TOPICS_PREFIX
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC

_CLUSTER: Final = Resource(BROKER, "")


def list_protected(client: Client, *, skips_denied: bool = True) -> frozenset[str]:
    """Returns the protected topics that the login may describe.

    Apache Kafka and older releases have none. Only they can deny the request.
    """
    found = describe_configs(client, [_CLUSTER], keys=[PROTECTED_TOPICS_PREFIX], skips_denied=skips_denied)
    names = (each.name for each in found.get(_CLUSTER, ()))
    return frozenset(each.removeprefix(PROTECTED_TOPICS_PREFIX) for each in names if PROTECTED_TOPICS_PREFIX in each)


def refuse_protected(client: Client, names: Collection[str], action: str) -> None:
    """Raises RefusedError if one of the topics is protected, so that nobody is asked about a change that must fail."""
    if protected := sorted(list_protected(client).intersection(names)):
        raise RefusedError(ErrorCode.POLICY_VIOLATION, describe_protection(protected, action))
    if reasons := list(check_segment_list(client, names, action).values()):
        raise RefusedError(ErrorCode.POLICY_VIOLATION, reasons[0])


def check_segment_list(client: Client, names: Collection[str], action: str) -> dict[str, str]:
    """Returns the reason for a refusal, by topic, if `names` has the list of remote segments and a topic is tiered."""
    if REMOTE_LOG_METADATA_TOPIC not in names:
        return {}
    resources = [Resource(TOPIC, name) for name in topic_names(client)]
    found = describe_configs(client, resources, keys=[TIERED], skips_deleted=True, skips_denied=True)
    for resource, entries in found.items():
        if is_tiered({each.name: each.value for each in entries if each.value is not None}):
            reason = describe_segment_list_refusal(REMOTE_LOG_METADATA_TOPIC, f"it cannot be {action}", resource.name)
            return {REMOTE_LOG_METADATA_TOPIC: reason}
    return {}


def describe_protection(protected: Sequence[str], action: str) -> str:
    """Says why a change of these topics is refused, and what to do. `action` is a word such as `deleted`."""
    first, *others = protected
    consequence = f"it cannot be {action}" + (f", and neither can {some_of(others)}" if others else "")
    return describe_refusal(first, consequence, command("topic", "unprotect", names=protected))


def describe_protection_of(topic: str, consequence: str) -> str:
    return describe_refusal(topic, consequence, command("topic", "unprotect", names=[topic]))


def require_all_brokers(client: Client) -> list[int]:
    """Returns the ids of the registered brokers. Raises ClientError if one is down."""
    found = list_brokers(client)
    if down := [each.broker_id for each in found if each.is_fenced]:
        raise ClientError(f"Broker {some_of(down)} is down, so its default retention is unknown. Start it first")
    return [each.broker_id for each in found]


def read_defaults(client: Client, brokers: Collection[int]) -> dict[str, str]:
    """Returns the retention settings that a new topic would inherit.

    Raises ClientError unless the operator has chosen them, and they are the same on all `brokers`.
    """
    # These need the large table of keys, which a list of topics does not.
    from config.dynamic import TOPIC_SYNONYMS
    from config.safest_values import COMPARED_KEYS, read_value

    found = describe_broker_configs(client, brokers, keys=[HELD, *COMPARED_KEYS])
    configs = {broker: {each.name: each.value or "" for each in entries} for broker, entries in found.items()}
    if any(map(is_held, configs.values())):
        choose = command("config", "set", "cluster", f"{RETENTION_MS}=TIME")
        raise ClientError(
            "Retention is on hold, and a protected topic would keep its records forever. First choose the cluster's "
            f"retention, such as 7d, or -1 for forever:\n  {choose}"
        )
    defaults = {}
    for key in RETENTION_KEYS:
        values = {broker: read_value(TOPIC_SYNONYMS[key][0].name, each) for broker, each in sorted(configs.items())}
        defaults[key], *others = set(values.values())
        if others:
            listed = "; ".join(f"broker {broker}: {value}" for broker, value in values.items())
            raise ClientError(
                f"The brokers' defaults of {key} differ ({listed}), so it is unknown which a protected topic should "
                f"keep. To see how to make them equal, run:\n  {command('doctor')}"
            )
    return defaults


def read_inherited(client: Client, names: Collection[str], brokers: Collection[int]) -> dict[str, dict[str, str]]:
    """Returns the settings that each topic inherits now, and must store once it is protected.

    Raises ClientError if `read_defaults` does. The values are those of the topics, because a broker replaces a default
    that it cannot use by one that keeps everything.
    """
    read_defaults(client, brokers)
    resources = [Resource(TOPIC, name) for name in names]

    def read(broker: int) -> dict[str, dict[str, str]]:
        inherited = {}
        for resource, entries in describe_configs(
            client, resources, keys=RETENTION_KEYS, to=broker, skips_deleted=True
        ).items():
            values = {each.name: each.value or "" for each in entries}
            own = {each.name for each in entries if SOURCES.get(each.config_source) == "topic"}
            inherited[resource.name] = {key: values[key] for key in list_stored_keys(values) if key not in own}
        return inherited

    def attempt() -> dict[str, dict[str, str]]:
        first, *others = client.map(read, brokers)
        # A broker may not have applied a recent change yet, such as the topic's creation.
        if unsettled := [
            name for name in names if name not in first or any(each.get(name) != first[name] for each in others)
        ]:
            raise UnreachableError(f"The brokers do not agree on the retention of {some_of(unsettled)}")
        return first

    return client.retry(attempt)


def protect_topics(
    client: Client, inherited: Mapping[str, Mapping[str, str]], *, validate_only: bool = False
) -> dict[str, RefusedError]:
    """Protects topics, given the result of `read_inherited`. Returns the errors of those that the cluster refuses."""
    return _alter(client, {name: {**each, PROTECTED: "true"} for name, each in inherited.items()}, validate_only)


def unprotect_topics(client: Client, names: Collection[str]) -> dict[str, RefusedError]:
    """Ends the protection, and returns the errors by topic. The topics keep the retention that it has stored."""
    return _alter(client, {name: {PROTECTED: "false"} for name in names}, validate_only=False)


def _alter(client: Client, changes: Mapping[str, Mapping[str, str]], validate_only: bool) -> dict[str, RefusedError]:
    by_resource = {Resource(TOPIC, name): values for name, values in changes.items()}
    errors = alter_many_configs(client, by_resource, validate_only=validate_only)
    return {resource.name: explain_refusal(error) for resource, error in errors.items()}


def explain_refusal(error: RefusedError) -> RefusedError:
    """Names the cause if the controller has refused the setting because it does not know it."""
    if error.code != ErrorCode.INVALID_CONFIG or PROTECTED not in str(error):
        return error
    return RefusedError(
        error.code,
        "The controller runs Apache Kafka or an older release, which cannot protect topics. Upgrade it first",
    )


def await_protection(client: Client, names: Collection[str], brokers: Collection[int], *, is_protected: bool) -> None:
    """Waits until the brokers know the topics' new state, because each leader decides about DeleteRecords itself."""
    resources = [Resource(TOPIC, name) for name in names]

    def attempt(broker: int) -> None:
        found = describe_configs(client, resources, keys=[PROTECTED], to=broker)
        if any(bool(entries) != is_protected for entries in found.values()):
            raise UnreachableError(f"The change is stored, but broker {broker} has not applied it yet")

    client.map_by_key(lambda broker: client.retry(lambda: attempt(broker)), brokers)
