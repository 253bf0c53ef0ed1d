"""The part of `explain group` that says which members the group has recently rejected, and how to fix the cause."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

import msgspec

from client.client import Client
from client.configs import BROKER, Resource, describe_configs
from client.errors import RefusedError, UnsupportedApiError
from client.tolerant_reader import read_report
from common.quantities import duration_text, pluralize
from protocol.extensions.member_refusals import explain_member_refusal, find_member_cause
from protocol.extensions.refusals import NAME_CHARACTERS_MAX, REFUSALS_KEY, Refusal

NAMED_MAX: Final = 5


class RejectedMember(msgspec.Struct, kw_only=True):
    cause: str
    reason: str
    remedy: str
    count: int
    last_age_s: int
    address: str


def collect_facts(client: Client, group: str, coordinator: int | None = None) -> list[RejectedMember]:
    """Returns the members that a group has recently rejected, latest first.

    Apache Kafka does not report rejected members. Barnabas reports them only to users who may alter the cluster.
    """
    try:
        broker = Resource(BROKER, str(client.coordinator(group).id if coordinator is None else coordinator))
        entries = describe_configs(client, [broker], keys=[REFUSALS_KEY]).get(broker, ())
        text = next((each.value for each in entries if each.name == REFUSALS_KEY), None)
        rows: list[Refusal] = read_report(msgspec.json.decode(text or "null") or [], list[Refusal]).value
    except RefusedError, UnsupportedApiError, msgspec.DecodeError:
        return []
    found = []
    for row in sorted(rows, key=lambda each: each.last_age_s):
        if row.key.group == group[:NAME_CHARACTERS_MAX] and (cause := find_member_cause(row.key)) is not None:
            reason, remedy = explain_member_refusal(row.key, row.detail)
            found.append(
                RejectedMember(
                    cause=cause,
                    reason=reason,
                    remedy=remedy,
                    count=row.count,
                    last_age_s=row.last_age_s,
                    address=row.address,
                )
            )
    return found[:NAMED_MAX]


def sentences(rejected: Iterable[RejectedMember]) -> Iterator[str]:
    for each in rejected:
        place = f" at {each.address}" if each.address else ""
        yield (
            f"A member{place} was rejected {pluralize(each.count, 'time')}, last {duration_text(each.last_age_s)} "
            f"ago: {each.reason}. To fix it, {each.remedy}."
        )
