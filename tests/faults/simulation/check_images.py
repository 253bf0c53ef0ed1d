"""Metadata images at equal offsets are equal, on every node and regardless of how they were built."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from broker.metadata.image import MetadataImage
from tests.faults.simulation.check import Check, raft_of, running

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

PARTS: Final = tuple(name for name in MetadataImage.__struct_fields__ if name != "provenance")
"""Batch boundaries differ between nodes: a snapshot merges many batches into one."""


class ImageCheck(Check):
    def __init__(self, world: World) -> None:
        super().__init__(world)
        self._images: dict[int, tuple[MetadataImage, str]] = {}
        """By offset, with the node that had it first."""
        self._last: dict[str, int] = {}

    def watch(self) -> None:
        for machine, node in running(self.world.machines):
            if raft_of(node) is None or machine.life is None:
                continue
            name, offset = machine.life.name, node.quorum.loader.published_offset
            if offset >= 0 and self._last.get(name) != offset:
                self._last[name] = offset
                self._check(name, offset, node.quorum.loader._image)

    def _check(self, name: str, offset: int, image: MetadataImage) -> None:
        other, owner = self._images.setdefault(offset, (image, name))
        if owner == name:
            return
        self.world.counts["images compared"] += 1
        differing = [part for part in PARTS if getattr(image, part) != getattr(other, part)]
        if differing:
            self.violation(f"{name} has other {', '.join(differing)} at offset {offset} than {owner}")
