"""The API v3 calls for topic settings, broker settings, and the cluster-wide defaults of broker settings."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Final, Literal, NamedTuple

from client import configs
from client.configs import alter_configs, describe_configs
from gateway.http.api import NO_CONTENT, ApiError, Response
from gateway.rest.callers import Body, Call
from gateway.rest.errors import NOT_FOUND, UNPROCESSABLE
from gateway.rest.v2.topics import topic_of
from gateway.rest.v3.clusters import broker
from gateway.rest.v3.resources import Cluster, Handler, Resource, listed, one_of

SOURCES: Final = {
    1: "DYNAMIC_TOPIC_CONFIG",
    2: "DYNAMIC_BROKER_CONFIG",
    3: "DYNAMIC_DEFAULT_BROKER_CONFIG",
    4: "STATIC_BROKER_CONFIG",
    5: "DEFAULT_CONFIG",
}


class _Value(Body):
    value: str | bool | int | float | None = None

    @property
    def text(self) -> str | None:
        """The setting's value as a string. A request may also give the value as a JSON number or boolean."""
        return self.value if self.value is None or isinstance(self.value, str) else str(self.value).lower()


class ConfigChange(_Value, kw_only=True):
    name: str
    operation: Literal["SET", "DELETE"] | None = None


class _Changes(Body):
    data: list[ConfigChange]
    validate_only: bool = False


class _Owner(NamedTuple):
    resource: configs.Resource
    path: tuple[object, ...]
    """The URL path segments under which the settings of this topic, broker or cluster are listed."""
    fields: dict[str, object]


class _Kind(NamedTuple):
    name: str
    path: str
    owner: Callable[[Call, Cluster], _Owner]


def _topic(call: Call, cluster: Cluster) -> _Owner:
    name = topic_of(call).name
    return _Owner(configs.Resource(configs.TOPIC, name), ("topics", name, "configs"), {"topic_name": name})


def _broker(call: Call, cluster: Cluster) -> _Owner:
    node = broker(call, cluster)["broker_id"]
    return _Owner(configs.Resource(configs.BROKER, str(node)), ("brokers", node, "configs"), {"broker_id": node})


def _all_brokers(call: Call, cluster: Cluster) -> _Owner:
    return _Owner(configs.Resource(configs.BROKER, ""), ("broker-configs",), {"config_type": "BROKER"})


def _configs(kind: _Kind, call: Call, cluster: Cluster) -> Iterator[Resource]:
    owner = kind.owner(call, cluster)
    (entries,) = describe_configs(call.client, [owner.resource], synonyms=True).values()
    for entry in sorted(entries, key=lambda entry: entry.name):
        yield cluster.resource(
            kind.name,
            (*owner.path, entry.name),
            **owner.fields,
            name=entry.name,
            value=entry.value,
            is_default=entry.config_source == configs.DEFAULT,
            is_read_only=entry.read_only,
            is_sensitive=entry.is_sensitive,
            source=SOURCES.get(entry.config_source, "UNKNOWN"),
            synonyms=[
                {"name": each.name, "value": each.value, "source": SOURCES.get(each.source, "UNKNOWN")}
                for each in entry.synonyms
            ],
        )


def _alter(kind: _Kind, call: Call, cluster: Cluster) -> Response:
    return _change(call, kind.owner(call, cluster), call.json(_Changes))


def _set(kind: _Kind, call: Call, cluster: Cluster) -> Response:
    change = ConfigChange(call.json(_Value).value, name=call.name("name"))
    if change.value is None:
        raise ApiError(UNPROCESSABLE, "The body needs a value; DELETE resets a setting")
    return _change(call, kind.owner(call, cluster), _Changes([change]))


def _reset(kind: _Kind, call: Call, cluster: Cluster) -> Response:
    return _change(
        call, kind.owner(call, cluster), _Changes([ConfigChange(name=call.name("name"), operation="DELETE")])
    )


def _change(call: Call, owner: _Owner, changes: _Changes) -> Response:
    if owner.resource.name:  # The defaults of all brokers list only the settings that are set.
        (entries,) = describe_configs(call.client, [owner.resource]).values()
        unknown = {each.name for each in changes.data} - {entry.name for entry in entries}
        if unknown:
            raise ApiError(NOT_FOUND, f"Config {min(unknown)} cannot be found for {owner.resource.name}.")
    wanted = {each.name: None if each.operation == "DELETE" else each.text for each in changes.data}
    values = {name: text for name, text in wanted.items() if text is not None}
    alter_configs(call.client, owner.resource, values, wanted.keys() - values, validate_only=changes.validate_only)
    return NO_CONTENT


def _calls(kind: _Kind) -> tuple[tuple[str, str, Handler], ...]:
    find = partial(_configs, kind)
    return (
        ("GET", kind.path, listed(kind.name, find)),
        ("POST", f"{kind.path}:alter", partial(_alter, kind)),
        ("GET", f"{kind.path}/{{name}}", one_of(find, name="name")),
        ("PUT", f"{kind.path}/{{name}}", partial(_set, kind)),
        ("DELETE", f"{kind.path}/{{name}}", partial(_reset, kind)),
    )


CALLS: Final = (
    *_calls(_Kind("TopicConfig", "/topics/{topic}/configs", _topic)),
    *_calls(_Kind("BrokerConfig", "/brokers/{broker}/configs", _broker)),
    *_calls(_Kind("ClusterConfig", "/broker-configs", _all_brokers)),
)
