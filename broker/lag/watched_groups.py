"""Remembers which groups consume steadily and which are stalled. This state survives restarts and coordinator changes.

Each broker keeps this state in a file, and each coordinator sends the state of its own groups to the other brokers. The
state changes only when a group starts to count as a steady consumer, stalls, resumes or is deleted. The state has at
most one entry for each partition that a group reads.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection, Mapping
from typing import Final

import msgspec

from broker.environment.environment import Environment
from broker.metadata.image import MetadataImage
from broker.network.broker_links import BrokerConnections
from protocol.errors import ApiError
from protocol.extensions.group_backlog import WatchedGroup, WatchedShards
from protocol.extensions.tags import Tag, encode_tag
from protocol.schema import UnsupportedVersionError

logger = logging.getLogger(__name__)

TIMEOUT_S: Final = 5.0


class WatchedGroupStore:
    def __init__(self, node_id: int, environment: Environment, path: str, connections: BrokerConnections) -> None:
        self._node_id = node_id
        self._environment = environment
        self._path = path
        self._connections = connections
        self._shards: WatchedShards = {}
        self._saved: WatchedShards = {}
        self._has_failed = False
        self._copies: dict[int, tuple[int, WatchedShards]] = {}
        """The groups' monitoring state that this broker has sent to each other broker, so that the same state is not
        sent twice.

        Maps a broker id to (that broker's epoch, the state that the broker has acknowledged).
        """
        self.is_loaded = False

    def find(self, shard: int) -> Mapping[str, WatchedGroup]:
        return self._shards.get(shard, {})

    def update(self, shard: int, changes: Mapping[str, WatchedGroup]) -> None:
        """Stores the new monitoring state of some groups in one `__consumer_offsets` partition (`shard`).

        A group whose new state has no topics is removed.
        """
        self._replace(shard, {group: topics for group, topics in {**self.find(shard), **changes}.items() if topics})

    def _replace(self, shard: int, groups: dict[str, WatchedGroup]) -> None:
        if groups or shard in self._shards:
            self._shards[shard] = groups

    def receive(self, shards: WatchedShards, own: Collection[int]) -> None:
        """Stores the lag monitoring state of groups, as received from another broker.

        `shards` has the groups of each shard (`__consumer_offsets` partition). Normally the received groups replace all
        stored groups of their shard.

        `own` lists the shards that this broker coordinates. In these shards, the stored groups stay unchanged. But a
        group that this broker does not know is added, because another coordinator may have recorded it while this
        broker was down.
        """
        for shard, groups in shards.items():
            self._replace(shard, groups | self._shards.get(shard, {}) if shard in own else groups)

    async def load(self) -> None:
        try:
            data = await self._environment.executor.run(self._environment.files.read_bytes, self._path)
            self._saved = msgspec.json.decode(data, type=WatchedShards)
        except FileNotFoundError:
            pass
        except (OSError, ValueError) as error:
            logger.warning("%s cannot be read, so groups that have stopped may go unreported: %s", self._path, error)
        self._shards = self._saved | self._shards
        self.is_loaded = True

    async def save(self) -> None:
        shards = dict(self._shards)
        if shards == self._saved:
            return
        try:
            files = self._environment.files
            await self._environment.executor.run(files.write_atomically, self._path, msgspec.json.encode(shards))
        except OSError as error:
            if not self._has_failed:
                logger.warning("%s cannot be written, and will be tried again: %s", self._path, error)
            self._has_failed = True
        else:
            self._saved, self._has_failed = shards, False

    async def replicate(self, image: MetadataImage, own: Collection[int]) -> None:
        shards = {each: self._shards[each] for each in own if each in self._shards}
        if not shards:
            return
        epochs = {broker: each.epoch for broker, each in image.cluster.brokers.items() if broker != self._node_id}
        self._copies = {broker: copy for broker, copy in self._copies.items() if copy == (epochs.get(broker), shards)}
        await asyncio.gather(*(self._send(each, epochs[each], shards) for each in epochs if each not in self._copies))

    async def _send(self, broker: int, epoch: int, shards: WatchedShards) -> None:
        from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse  # Not for a single node.

        request = ListGroupsRequest(states_filter=["Dead"])  # Kafka responds with an empty list.
        encode_tag(request, Tag.WATCHED_GROUPS, shards)
        try:
            response = await self._connections.to(broker).send(request, timeout_s=TIMEOUT_S)
        except ApiError, OSError, UnsupportedVersionError:
            return
        if isinstance(response, ListGroupsResponse) and not response.error_code:
            self._copies[broker] = epoch, shards
