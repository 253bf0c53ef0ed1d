"""Collects one broker's status reports (`protocol/extensions/node_status.py`) and the progress of its groups.

The broker may run a later release, and report values that this release does not know. So each report, and each row in a
report, is parsed separately. Anything unknown is kept as JSON.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any, Final

import msgspec

from admin.diagnosis.snapshot import Broker, UnknownProblem
from client.client import Client
from client.configs import BROKER, DEFAULT, Entry, Resource, describe_configs
from client.errors import RefusedError, UnsupportedApiError
from client.time_lag import ask_backlog_report, ask_lag_report, ask_unowned_report
from client.tolerant_reader import Report, read_report
from protocol.errors import ErrorCode
from protocol.extensions.group_backlog import Backlog
from protocol.extensions.group_lag import GroupLag
from protocol.extensions.node_status import REFUSALS, STATUSES, Selection, Status, find_status
from protocol.extensions.unowned_partitions import UnownedPartitions

BACKLOGS: Final = "backlogs"
UNKNOWN_VALUES_MAX: Final = 20
JSON_CHARACTERS_MAX: Final = 500
_STATUS_KEY: Final = re.compile(r"barnabas\..+\.status(\..+)?")


class _AnyRefusal(msgspec.Struct):
    class Key(msgspec.Struct):
        kind: str
        principal: str = ""
        name: str = ""
        group: str = ""

    key: Key
    is_problem: bool = False


class _AnyBacklog(msgspec.Struct):
    group: str
    kind: str


def ask_statuses(client: Client, broker: Broker) -> None:
    """Fetches a broker's status entries, and stores them in `broker`.

    DescribeConfigs returns these entries only if the request names their keys. A broker leaves out the keys that it
    does not know.
    """
    wanted = [each for each in STATUSES if each.is_for_doctor]
    named = [each for each in wanted if each.selection is Selection.NAMED]
    alone = ([each] for each in wanted if each.selection is Selection.ALONE)
    client.gather(*(partial(_ask, client, broker, each) for each in (named, *alone)))


def _ask(client: Client, broker: Broker, statuses: Sequence[Status[Any]]) -> None:
    resource = Resource(BROKER, str(broker.id))
    keys = [each.key for each in statuses]
    try:
        read_statuses(broker, describe_configs(client, [resource], keys=keys).get(resource, ()))
    except (RefusedError, UnsupportedApiError) as error:
        if isinstance(error, UnsupportedApiError) or error.code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
            if broker.configs:  # Otherwise the request for its settings has already failed.
                raise
        elif len(statuses) == 1:
            broker.unknown[statuses[0].key] = str(error)
        else:
            for each in statuses:  # One status that is too large or fails takes the whole response with it.
                _ask(client, broker, [each])


def read_statuses(broker: Broker, entries: Iterable[Entry]) -> None:
    """Finds the status entries in a DescribeConfigs response, and stores them in `broker`."""
    for entry in entries:
        status = find_status(entry.name)
        if status is not None and not status.is_prefix:
            try:
                _read_status(broker, status, entry.value or "")
            except msgspec.DecodeError as error:
                broker.unknown[status.key] = f"this release cannot read it ({error}): {_shorten(entry.value or '')}"
        elif entry.value and entry.config_source == DEFAULT and _STATUS_KEY.fullmatch(entry.name):
            _add_unknown_value(broker, entry.name, _shorten(entry.value))


def _read_status(broker: Broker, status: Status[Any], text: str) -> None:
    data = text if status.type is str else msgspec.json.decode(text)
    if data is None and status.details is not None:
        broker.store_status(status, None)
    else:
        broker.store_status(status, _keep_unknown(broker, status.key, read_report(data, status.type)))


def ask_progress(client: Client, broker: Broker) -> tuple[list[GroupLag], list[Backlog], list[UnownedPartitions]]:
    asks: list[Callable[[Client, int], Report[Any]]] = [ask_lag_report, ask_backlog_report, ask_unowned_report]
    lags, backlogs, unowned = client.map(lambda ask: client.retry(partial(ask, client, broker.id)), asks)
    return (
        _keep_unknown(broker, "lags", lags),
        _keep_unknown(broker, BACKLOGS, backlogs),
        _keep_unknown(broker, "unowned partitions", unowned),
    )


def _keep_unknown(broker: Broker, name: str, report: Report[Any]) -> Any:
    """Returns the part of a broker's report that this release understands.

    A newer broker may send rows and fields that this release does not know. This function stores those unknown parts in
    `broker`.
    """
    for row in report.unknown_rows:
        if not _add_unknown_kind(broker, name, row):
            broker.unknown.setdefault(name, f"this release cannot read {_format_json(row)}")
    for path, value in report.unknown_fields.items():
        _add_unknown_value(broker, name + path, _format_json(value))
    return report.value


def _add_unknown_kind(broker: Broker, name: str, row: Any) -> bool:
    """Records a report row of an unknown kind in `broker`. Returns whether the row could be handled.

    A newer broker may report new kinds of group backlogs or refused requests. This release cannot parse such a row in
    full, but can still read basic fields such as `kind` and `group`. The result is False if those fields are missing,
    or if the report (`name`) is about neither backlogs nor refused requests.
    """
    data = _format_json(row)
    try:
        if name == BACKLOGS:
            backlog = msgspec.convert(row, _AnyBacklog)
            broker.unknown_problems.append(
                UnknownProblem(kind=backlog.kind, data=data, is_backlog=True, group=backlog.group)
            )
        elif name == REFUSALS.key:
            _add_unknown_refusal(broker, msgspec.convert(row, _AnyRefusal), data)
        else:
            return False
    except msgspec.ValidationError:
        return False
    return True


def _add_unknown_refusal(broker: Broker, refusal: _AnyRefusal, data: str) -> None:
    key = refusal.key
    if not refusal.is_problem:
        _add_unknown_value(broker, f"{REFUSALS.key}.{key.kind}", data)
        return
    subject, user = key.principal or key.group or key.name, key.principal.removeprefix("User:")
    broker.unknown_problems.append(
        UnknownProblem(kind=key.kind, data=data, subject=subject, group=key.group or None, user=user or None)
    )


def _add_unknown_value(broker: Broker, place: str, text: str) -> None:
    if len(broker.unknown_values) < UNKNOWN_VALUES_MAX:
        broker.unknown_values.setdefault(_shorten(place), text)


def _format_json(value: object) -> str:
    try:
        return _shorten(msgspec.json.encode(value).decode())
    except TypeError:  # MessagePack has more types than JSON.
        return _shorten(repr(value))


def _shorten(text: str) -> str:
    return text if len(text) <= JSON_CHARACTERS_MAX else f"{text[:JSON_CHARACTERS_MAX]}..."
