"""Remembers the SCRAM users that were deleted in the last day, so that their failed logins can be reported.

A node does not store the name in a failed login of an unknown user, because it may be a password. The name of a former
user is safe to store, and its failed logins mean that an application was forgotten.

The metadata keeps no trace of a deleted user after the next snapshot. So a file has the deleted users, and also the
existing ones: those that are missing at the next start were deleted while the node was down.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable
from typing import Final

import msgspec

from broker.environment.environment import Environment
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.publishers import LoaderManifest
from protocol.extensions.serialization import to_json

logger = logging.getLogger(__name__)

KEPT_MS: Final = 24 * 60 * 60 * 1000
USERS_MAX: Final = 10_000
"""The maximum number of deleted users. Beyond it, the earliest deletions are forgotten."""
SAVE_PAUSE_S: Final = 1.0


class _Saved(msgspec.Struct):
    existing: list[str] = []
    deleted_ms: dict[str, int] = {}


class DeletedUsers:
    def __init__(self, environment: Environment, path: str) -> None:
        self._environment = environment
        self._path = path
        self._existing: set[str] = set()
        self._deleted_ms: dict[str, int] = {}
        """The time of each deletion, with the earliest first."""
        self._is_unsaved = asyncio.Event()
        self._is_loaded = False
        self._has_failed = False

    def __contains__(self, user: str) -> bool:
        return self.was_deleted_within(user, KEPT_MS / 1000)

    def was_deleted_within(self, user: str, seconds: float) -> bool:
        deleted_ms = self._deleted_ms.get(user)
        return deleted_ms is not None and self._environment.clock.wall_ms() - deleted_ms <= seconds * 1000

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if delta.scram_delta is None:
            return
        before, self._existing = self._existing, {user for _, user in image.scram.credentials}
        if before != self._existing:
            self._add_missing(before)

    def _add_missing(self, former_users: Iterable[str]) -> None:
        """Notes which of the former users no longer exist, and forgets the deletions that no longer matter."""
        now_ms = self._environment.clock.wall_ms()
        deletions = self._deleted_ms | dict.fromkeys(sorted(set(former_users) - self._existing), now_ms)
        kept = [(user, ms) for user, ms in deletions.items() if user not in self._existing and now_ms - ms <= KEPT_MS]
        self._deleted_ms = dict(kept[-USERS_MAX:])
        self._is_unsaved.set()

    async def save_next_change(self) -> None:
        """Waits until the file is outdated, and writes it. The first call must follow the first metadata image."""
        if not self._is_loaded:
            self._is_loaded = True
            await self._load()
        await self._is_unsaved.wait()
        self._is_unsaved.clear()
        data = to_json(_Saved(list(self._existing), self._deleted_ms))
        try:
            await self._environment.executor.run(self._environment.files.write_atomically, self._path, data)
        except OSError as error:
            if not self._has_failed:
                logger.warning("%s cannot be written, and will be tried again: %s", self._path, error)
            self._has_failed = True
            self._is_unsaved.set()
        else:
            self._has_failed = False

    async def _load(self) -> None:
        try:
            data = await self._environment.executor.run(self._environment.files.read_bytes, self._path)
            saved = msgspec.json.decode(data, type=_Saved)
        except FileNotFoundError:
            return
        except (OSError, ValueError) as error:
            logger.warning("%s cannot be read, so logins of deleted users may go unreported: %s", self._path, error)
            return
        self._deleted_ms = saved.deleted_ms | self._deleted_ms
        self._add_missing(saved.existing)
