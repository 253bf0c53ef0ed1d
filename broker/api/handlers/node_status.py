"""Answers DescribeConfigs requests for a node's status.

Each status is requested like a setting, under a Barnabas-specific name (`protocol/extensions/node_status.py`).
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import accumulate, takewhile
from typing import Any, Final

from broker.api.handlers.context import AnyContext, NodeServices
from config.definition import Type
from config.dynamic import ConfigSource
from protocol.acls import Operation, ResourceType
from protocol.codec_runtime import STRING_BYTES_MAX
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.node_status import (
    REMOTE_CALLS,
    START_SCRUB,
    STATUSES,
    Access,
    Overflow,
    Selection,
    Status,
)
from protocol.extensions.serialization import to_json
from protocol.messages.describe_configs import DescribeConfigsResponse

Config = DescribeConfigsResponse.DescribeConfigsResourceResult

_BY_KEY: Final = {each.key: each for each in (*STATUSES, *REMOTE_CALLS)}
_OPERATIONS: Final = {
    Access.DESCRIBE: Operation.DESCRIBE,
    Access.DESCRIBE_CONFIGS: Operation.DESCRIBE_CONFIGS,
    Access.ALTER: Operation.ALTER,
}


def find_only_status(keys: Sequence[str] | None) -> Status[Any] | None:
    """Returns the node status that a DescribeConfigs request asks for, if `keys` names that status and nothing else.

    Otherwise returns None.
    """
    return _BY_KEY.get(keys[0]) if keys is not None and len(keys) == 1 else None


def has_access(access: Access, context: AnyContext) -> bool:
    return access is Access.ANYONE or context.authorize(_OPERATIONS[access], ResourceType.CLUSTER, log=False)


def describe_statuses(keys: Sequence[str] | None, context: AnyContext) -> list[Config]:
    """Returns the DescribeConfigs entries of the node statuses that `keys` select. Raises ApiError.

    The caller must first check the sender's permissions on the cluster. Normally the sender needs the DescribeConfigs
    permission. A request for a single status may need less: `Status.access` says which permission is enough.
    """
    entries: dict[str, Config] = {}
    for status in STATUSES:
        if status.selection is Selection.LISTED and (not keys or any(map(status.matches, keys))):
            entries |= {each.name: each for each in describe_status(status, context) if not keys or each.name in keys}
    by_name = (Selection.NAMED, Selection.ALONE) if find_only_status(keys) else (Selection.NAMED,)
    for key in dict.fromkeys(keys or ()):
        rate = re.fullmatch(re.escape(START_SCRUB.key) + "([0-9]{1,18})", key)
        if rate and isinstance(context.node, NodeServices):
            _require_access(START_SCRUB, context)
            context.node.scrubber.start(int(rate[1]))
            entries[key] = build_entry(START_SCRUB, key, context.node.scrubber.status())
        elif key in _BY_KEY and _BY_KEY[key].selection in by_name:
            entries |= {each.name: each for each in describe_status(_BY_KEY[key], context)}
    return list(entries.values())


def describe_status(status: Status[Any], context: AnyContext) -> list[Config]:
    """Returns the DescribeConfigs entries that report one kind of node status.

    The list is empty if this node does not provide the status, or has nothing to report. Raises ApiError, for example
    if the sender lacks a permission.
    """
    read = context.node.statuses.get(status)
    if read is None:
        return []
    _require_access(status, context)
    details = status.details
    if details is None or has_access(details.access, context):
        value = read()
    elif details.remove is None:
        return [build_entry(status, status.key, None)]
    elif (value := read()) is not None:
        value = details.remove(value)
    if value is None:
        return []
    values = value if status.is_prefix else {status.key: value}
    if status.is_by_topic:
        topics = {key: key.removeprefix(status.key) for key in values}
        hidden = context.refused(Operation.DESCRIBE, ResourceType.TOPIC, topics.values(), str, log=False)
        values = {key: each for key, each in values.items() if topics[key] not in hidden}
    return [build_entry(status, key, each) for key, each in values.items()]


def _require_access(status: Status[Any], context: AnyContext) -> None:
    """Raises ApiError if reading the status requires the Alter permission on the cluster, and the sender lacks it. The
    DescribeConfigs handler has already checked the weaker permissions (Describe or DescribeConfigs)."""
    if status.access is Access.ALTER:
        context.require(Operation.ALTER, ResourceType.CLUSTER)


def build_entry(status: Status[Any], key: str, value: Any) -> Config:
    """Encodes a status value as a read-only DescribeConfigs entry, which any Kafka client can read.

    If the value is too long, `status.overflow` decides whether this function truncates the value or raises ApiError.
    """
    data = value.encode(errors="backslashreplace") if isinstance(value, str) else to_json(value)
    if len(data) > STRING_BYTES_MAX:
        match status.overflow:
            case Overflow.CUT_TEXT:
                data = data[:STRING_BYTES_MAX]
            case Overflow.DROP_LAST_ROWS:
                data = to_json(value[: _count_fitting_rows(value)])
            case Overflow.REFUSE:
                problem = f"{key} has {len(data)} bytes, but a response can carry only {STRING_BYTES_MAX}"
                raise ApiError(ErrorCode.MESSAGE_TOO_LARGE, problem)
    text = data.decode(errors="ignore")  # A cut may have split a character.
    return Config(name=key, value=text, read_only=True, config_source=ConfigSource.DEFAULT, config_type=Type.STRING)


def _count_fitting_rows(rows: Sequence[object]) -> int:
    sizes = accumulate(len(to_json(each)) + len(",") for each in rows)
    return sum(1 for _ in takewhile(lambda size: size + len("[]") <= STRING_BYTES_MAX, sizes))
