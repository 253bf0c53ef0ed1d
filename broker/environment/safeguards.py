"""Keeps the node's list of active data safeguards, for the log, the metrics and `barnabas doctor`.

A safeguard is a condition in which the node holds back an action in order to protect data.
`protocol/extensions/safeguards.py` defines the safeguards.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from itertools import islice
from typing import Final

from protocol.extensions.safeguards import ROUTINE_REASONS, Blockage, Reason, Safeguard
from protocol.extensions.serialization import to_json

logger = logging.getLogger(__name__)

LISTED_PER_REASON: Final = 3
DETAIL_CHARACTERS_MAX: Final = 360
SHORT_DETAIL_CHARACTERS_MAX: Final = 100
"""The length to which each safeguard's description is cut if the list of active safeguards is too large.

The list is sent as JSON, and must fit into one Kafka protocol string. With this length, the list fits even if each
character takes six bytes in JSON.
"""
STRING_BYTES_MAX: Final = 2**15 - 1


class Safeguards:
    """The node's active safeguards: conditions in which the node holds back an action to protect data. Logs one line
    when a safeguard becomes active, and one when it ends. Repeated reports of the same state are not logged.
    """

    def __init__(self) -> None:
        self._active: dict[Reason, dict[str, str]] = {reason: {} for reason in Reason}
        self._blockages: dict[Reason, Mapping[str, Blockage]] = {}

    def update(self, reason: Reason, subject: str, detail: str | None) -> None:
        """Activates the safeguard with this `reason` for `subject`, such as a partition. `detail` is its description.
        Pass `detail=None` to end the safeguard."""
        active = self._active[reason]
        if detail is None:
            if active.pop(subject, None) is not None:
                logger.info("Safeguard %s has ended for %s", reason, subject)
            return
        if subject not in active:
            level = logging.INFO if reason in ROUTINE_REASONS else logging.WARNING
            logger.log(level, "Safeguard %s is active for %s: %s", reason, subject, detail)
        active[subject] = detail

    def replace(
        self, reason: Reason, details: Mapping[str, str], blockages: Mapping[str, Blockage] | None = None
    ) -> None:
        """Replaces all active safeguards that have this `reason`.

        `details` has the new safeguards. It maps each affected subject, such as a partition, to a description.

        `blockages` has an entry for each partition in which lost offsets block readers or writers. These partitions
        come first in the result of `listed()`.
        """
        for subject in [each for each in self._active[reason] if each not in details]:
            self.update(reason, subject, None)
        for subject, detail in details.items():
            self.update(reason, subject, detail)
        self._blockages[reason] = blockages or {}
        if blockages:
            self._active[reason] = dict(sorted(self._active[reason].items(), key=lambda each: each[0] not in blockages))

    def count(self, reason: Reason) -> int:
        return len(self._active[reason])

    def listed(self) -> list[Safeguard]:
        """Returns the active safeguards, at most a few per `Reason`. The list is limited so that its JSON fits into one
        Kafka protocol string.
        """
        for count in range(LISTED_PER_REASON, 0, -1):
            listed = self._first(count, DETAIL_CHARACTERS_MAX)
            if len(to_json(listed)) <= STRING_BYTES_MAX:
                return listed
        return self._first(1, SHORT_DETAIL_CHARACTERS_MAX)

    def _first(self, count: int, characters_max: int) -> list[Safeguard]:
        return [
            Safeguard(
                reason=reason.value,
                subject=subject[:characters_max],
                detail=detail[:characters_max],
                blockage=self._blockages.get(reason, {}).get(subject),
                others=max(len(active) - count, 0),
            )
            for reason, active in self._active.items()
            for subject, detail in islice(active.items(), count)
        ]
