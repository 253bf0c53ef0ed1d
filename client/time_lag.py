"""Asks coordinators for consumer lag measured in time, and formats it. Apache Kafka does not report this."""

from __future__ import annotations

from typing import Any, Final

from msgspec.structs import replace

from client.client import Client
from client.errors import ClientError, UnsupportedApiError, check
from client.groups import Group
from client.tolerant_reader import Report, read_report
from common.quantities import duration_text
from protocol.errors import DecodeError
from protocol.extensions.group_backlog import Backlog
from protocol.extensions.group_lag import Age, GroupLag, LagQuery, TimeLag
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.extensions.unowned_partitions import UnownedPartitions
from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse

STATES_VERSION: Final = 4


def ask_time_lags(client: Client, broker: int, group: str | None = None) -> list[GroupLag]:
    """Returns the time lag of all groups that a broker coordinates.

    If `group` is given, the result covers only that group, and includes the lag in each partition.

    Nothing is retried.
    """
    return ask_lag_report(client, broker, group).value


def ask_lag_report(client: Client, broker: int, group: str | None = None) -> Report[list[GroupLag]]:
    return _ask(client, broker, Tag.GROUP_LAG, LagQuery(group), list[GroupLag])


def ask_backlog_report(client: Client, broker: int) -> Report[list[Backlog]]:
    return _ask(client, broker, Tag.GROUP_BACKLOGS, LagQuery(), list[Backlog])


def ask_unowned_report(client: Client, broker: int, group: str | None = None) -> Report[list[UnownedPartitions]]:
    """Asks a broker which subscribed partitions its stable groups, or just `group`, have assigned to no member."""
    return _ask(client, broker, Tag.UNOWNED_PARTITIONS, LagQuery(group), list[UnownedPartitions])


def _ask[T](client: Client, broker: int, tag: Tag, query: LagQuery, kind: type[list[T]]) -> Report[list[T]]:
    request = ListGroupsRequest(states_filter=["Dead"])  # The list itself is not needed.
    encode_tag(request, tag, query)
    try:
        response = client.ask(request, ListGroupsResponse, broker, oldest=STATES_VERSION)
        if query.group is None:
            check(response.error_code)
        return read_report(decode_tag(response, tag, list[Any]) or [], kind)
    except UnsupportedApiError:
        return read_report([], kind)
    except DecodeError as error:
        raise ClientError(f"broker {broker} reports an invalid lag: {error}") from None


def describe_time_lag(client: Client, group: Group) -> GroupLag | None:
    """Returns a group's lag measured in time.

    If the lag is unknown, it returns None instead of failing, so that a display can still show the offsets.
    """
    try:
        return next(iter(ask_time_lags(client, group.coordinator.id, group.id)), None)
    except ClientError as error:
        client.warn(f"the lag in time is unknown: {error}")
        return None


def as_lower_bound(lag: TimeLag) -> TimeLag:
    """For a group whose lag is unknown in some partitions, in which an older record may be waiting."""
    return lag if lag.waited is None else replace(lag, waited=Age(lag.waited.seconds, is_lower_bound=True))


def age_text(age: Age) -> str:
    return f"{'at least ' * age.is_lower_bound}{duration_text(int(age.seconds))}"
