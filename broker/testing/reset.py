"""Resets a cluster to its initial state with one batch of metadata records.

Groups and transactions disappear with their internal topics. The remaining state is configurations, quotas, ACLs, users
and tokens.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from broker.controller.controller import Controller
from broker.controller.event_queue import Steps
from broker.controller.view import ControllerResult
from broker.metadata.image import ClusterImage, MetadataImage, ResourceType, TopicsImage
from broker.metadata.image_records import VersionedRecord, image_records
from broker.metadata.loader import MetadataLoader
from protocol.metadata.configs import ClientQuotaRecord, ConfigRecord
from protocol.metadata.security import (
    AccessControlEntryRecord,
    DelegationTokenRecord,
    RemoveAccessControlEntryRecord,
    RemoveDelegationTokenRecord,
    RemoveUserScramCredentialRecord,
    UserScramCredentialRecord,
)
from protocol.metadata.topics import RemoveTopicRecord
from protocol.schema import Message

REASON: Final = "a test begins"


class ClusterResetter:
    """Restores the metadata that existed when this object was created, which has no topics."""

    def __init__(self, controller: Controller, loader: MetadataLoader) -> None:
        self._controller = controller
        self._loader = loader
        self._first = loader.image
        self._published = asyncio.Event()
        loader.add_rest_listener(self._published.set)

    async def reset(self) -> None:
        """Returns once this node has published the change. Its controller must be active."""
        appended: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self._controller.do(self._append(appended))
        offset = await appended
        while self._loader.published_offset < offset or not self._loader.is_at_rest:
            self._published.clear()
            await self._published.wait()

    def _append(self, appended: asyncio.Future[int]) -> Steps[None]:
        records = list(reset_records(self._first, self._controller.image))
        try:
            appended.set_result(
                (yield from self._controller.append(ControllerResult(records, None), REASON)) if records else -1
            )
        except Exception as error:
            appended.set_exception(error)


def reset_records(first: MetadataImage, now: MetadataImage) -> Iterator[VersionedRecord]:
    """Yields the records that change `now` back to `first`."""
    for topic_id in now.topics.by_id:
        yield RemoveTopicRecord(topic_id=topic_id), 0
    wanted, present = _settings(first), _settings(now)
    for subject, setting in present.items():
        if subject not in wanted:
            yield setting.removal, 0
    for subject, setting in wanted.items():
        if present.get(subject) != setting:
            yield setting.record, 0


class _Setting(NamedTuple):
    record: Message
    removal: Message


def _settings(image: MetadataImage) -> Mapping[str, _Setting]:
    """Returns all user settings by key. Topic configurations are deleted with their topics."""
    settings = (
        _Setting(record, _REMOVALS[type(record)](record))
        for record, _ in image_records(replace(image, topics=TopicsImage(), cluster=ClusterImage()))
        if type(record) in _REMOVALS
        and not (
            isinstance(record, ConfigRecord)
            and record.resource_type == ResourceType.TOPIC
            and record.resource_name in image.topics.by_name
        )
    )
    return {repr(setting.removal): setting for setting in settings}


_REMOVALS: Final[Mapping[type[Message], Callable[[Any], Message]]] = {
    ConfigRecord: lambda record: replace(record, value=None),
    ClientQuotaRecord: lambda record: replace(record, value=0.0, remove=True),
    AccessControlEntryRecord: lambda record: RemoveAccessControlEntryRecord(id=record.id),
    UserScramCredentialRecord: lambda record: RemoveUserScramCredentialRecord(
        name=record.name, mechanism=record.mechanism
    ),
    DelegationTokenRecord: lambda record: RemoveDelegationTokenRecord(token_id=record.token_id),
}
"""The record that removes a setting, which also identifies it."""
