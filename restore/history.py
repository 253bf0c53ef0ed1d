"""Finds the topics that were deleted between a backup's points in time. This helps the operator choose which point to
restore.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from protocol.ids import Uuid
from restore.point_run import EncodedPoint, MapFunction
from restore.source import read_image
from storage.backup.chain import Chain
from storage.backup.encoding import BackupFormatError
from storage.backup.points import PointHeader


def points_with_deleted_topics(
    chain: Chain, numbers: range, oldest: int, on_damage: Callable[[str], None], map_function: MapFunction = map
) -> Iterator[tuple[PointHeader, list[str] | None]]:
    """Yields (header, deleted topics) for each backup point. The list names the topics that were deleted since the
    previous point.

    A deleted topic is listed even if a new topic has taken its name. The list is None if the cluster metadata is
    unreadable in this point or in the previous one. If a point's header is unreadable, the point is skipped, and the
    next point is compared with the last readable one. Raises StoreError.
    """
    key, topics = "", dict[Uuid, str]() if numbers.start <= oldest else None
    if numbers and numbers.start > oldest:
        before = _header_or_problem(chain, numbers.start - 1)
        if not isinstance(before, str):
            key, topics = before.metadata_key, _topics(chain, before)
    for header in map_function(lambda number: _header_or_problem(chain, number), numbers):
        if isinstance(header, str):
            on_damage(header)
            topics = topics if key else None
            continue
        earlier = topics
        if header.metadata_key != key:
            key, topics = header.metadata_key, _topics(chain, header)
        if earlier is None or topics is None:
            yield header, None
        else:
            yield header, [] if earlier is topics else sorted(earlier[each] for each in earlier.keys() - topics.keys())


def _header_or_problem(chain: Chain, number: int) -> PointHeader | str:
    try:
        return EncodedPoint(chain, number).header
    except BackupFormatError as error:
        return str(error)


def _topics(chain: Chain, header: PointHeader) -> dict[Uuid, str] | None:
    try:
        return {topic_id: topic.name for topic_id, topic in read_image(chain, header).topics.by_id.items()}
    except BackupFormatError:
        return None
