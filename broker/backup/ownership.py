"""Decides whether this cluster may continue a backup.

The cluster id and the generation tell other clusters apart, and a cluster from the one that was restored from it. A
copy of the data directories has both, so the latest point also names the last metadata record that its writer had. Each
point follows a new record, and a copy that is older than the point has another record at that offset, or none.

If retention has deleted that record, only a broker process that has been running since the point proves ownership. The
owner therefore writes a new point as soon as it deletes the record.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from broker.backup.status import FencedError
from broker.metadata.image import MetadataImage
from config.restore_keys import GENERATION, TAKE_OVER
from protocol.ids import Uuid
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from storage.backup.points import PointHeader

_ADVICE: Final = "give this cluster another barnabas.backup.url, or restore it from this one"
_TIERED_ADVICE: Final = (
    "stop this cluster, or restore it from this backup. Do not give it another barnabas.backup.url while the other "
    "cluster is in use: they share their tiered segments, and that cluster deletes them by its own retention"
)

BatchAt = Callable[[int], Awaitable[tuple[int, int] | None]]
"""Returns the epoch and timestamp of the metadata batch with an offset; None if a snapshot has replaced it."""


class OtherClusterError(FencedError):
    """The backup is that of an unrelated cluster."""


class TakenOverError(FencedError):
    def __init__(self, generation: str, advice: str) -> None:
        super().__init__(
            "another cluster was restored from it, and has taken it over. If that was a mistake, stop that cluster, "
            f"and run `barnabas config set cluster {TAKE_OVER}={generation}` on this one. Otherwise {advice}"
        )
        self.generation = generation


def generation_of(image: MetadataImage, cluster_id: str) -> str:
    return image.configs.of_cluster().get(GENERATION, cluster_id)


async def check_ownership(
    latest: PointHeader, cluster_id: str, incarnation: Uuid, image: MetadataImage, batch_at: BatchAt
) -> None:
    """Raises FencedError. `image` must be newer than the point."""
    if latest.cluster_id != cluster_id:
        raise OtherClusterError(f"it is the backup of cluster {latest.cluster_id}, and this is {cluster_id}: {_ADVICE}")
    advice = _TIERED_ADVICE if REMOTE_LOG_METADATA_TOPIC in image.topics.by_name else _ADVICE
    if latest.generation != generation_of(image, cluster_id):
        raise TakenOverError(latest.generation, advice)
    # A copy of the directories runs in another process, so it has another incarnation.
    if incarnation in latest.incarnations or latest.metadata_timestamp_ms < 0:
        return
    copy = f"point {latest.number} was written by another copy of this cluster"
    if latest.metadata_offset > image.offset:
        raise FencedError(f"{copy}, or this one has lost data: {advice}")
    found = await batch_at(latest.metadata_offset)
    if found is None:
        running = {broker.incarnation_id for broker in image.cluster.brokers.values() if not broker.fenced}
        if running.isdisjoint(latest.incarnations):
            raise FencedError(f"{copy}, or before the start of this one's metadata log: {advice}")
    elif found != (latest.metadata_epoch, latest.metadata_timestamp_ms):
        raise FencedError(f"{copy}, or this one has lost data: {advice}")
