"""Keeps a restored schema registry from reusing the ids of lost schemas.

The original cluster may have registered more schemas after the backup was made. The restore loses these schemas, but
serializers may still have their ids cached. If the restored registry gave such an id to another schema, records would
be decoded with the wrong schema.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from gateway.registry.state.records import NOOP, NUMBER_MAX, Config, HighestIds, Key, TopicRecord, change
from gateway.registry.state.state import State
from gateway.registry.state.subjects import DEFAULT_CONTEXT
from protocol.records.record import Record
from restore.plan import SCHEMA_ID_GAP


def raised_ids(records: Iterable[Record], earlier: Mapping[str, int]) -> dict[str, int]:
    """Returns the highest schema id that counts as used, for each schema context. The restored registry assigns only
    higher ids.

    Each value is the highest known id plus SCHEMA_ID_GAP. Known ids come from two sources:

    - `records` are the records of the registry's topic, in any order.
    - `earlier` is this function's result from the previous restore.

    `earlier` is normally redundant, because the previous restore also wrote these ids to the registry's topic. But the
    restored cluster may itself have been lost before it could back up that topic.
    """
    state = State(Config())
    for record in records:
        state.apply(record.key, record.value)
    return {
        context: min(max(state.highest_ids.get(context, 0), earlier.get(context, 0)) + SCHEMA_ID_GAP, NUMBER_MAX)
        for context in sorted({DEFAULT_CONTEXT, *state.highest_ids, *earlier})
    }


def highest_ids_record(highest: Mapping[str, int]) -> TopicRecord:
    return change(Key(keytype=NOOP), HighestIds(dict(highest)))
