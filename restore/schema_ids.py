"""Keeps a restored schema registry from assigning an id that the original cluster may have used after the backup point.

Serializers cache ids. If the id of a lost schema were assigned to another schema, records would be decoded with the
wrong schema.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from gateway.registry.state.records import NOOP, NUMBER_MAX, Config, HighestIds, Key, TopicRecord, change
from gateway.registry.state.state import State
from gateway.registry.state.subjects import DEFAULT_CONTEXT
from protocol.records.record import Record
from restore.plan import SCHEMA_ID_GAP


def raised_ids(records: Iterable[Record], earlier: Mapping[str, int]) -> dict[str, int]:
    """Returns the schema id above which the restored registry may assign new ids, for each schema context.

    The result is the highest known id plus SCHEMA_ID_GAP. Known ids come from two sources:

    - `records` are the records of the registry's topic, in any order.
    - `earlier` is this function's result in the previous restore. That restore wrote its result to the registry's
      topic, but the cluster may have been lost again before those records reached the backup.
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
