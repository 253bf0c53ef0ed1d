"""A broker's part in a backup point: it reports the high watermarks of the partitions that it leads, and uploads their
new records.

If brokers reported their high watermarks one after another, the backup could contain only part of a transaction. So all
brokers first pause their high watermarks, and none lets them advance again until all have paused. The reported offsets
then form a consistent snapshot of the cluster, called a *cut*.

Pausing the high watermarks is enough, because nothing acts on a record before the high watermark has passed it: no
consumer, no transaction marker and no response to acks=all. So nothing in the cut can depend on a record outside the
cut.

Appends continue during the pause. The pause lasts one round trip, and never waits for the backup's object store. If the
pause exceeds its time limit, the cut is discarded. The limit is normally 50 ms, and grows to at most 1 s on a slow
network.
"""

from __future__ import annotations

import asyncio
from typing import Final

from msgspec.structs import replace

from broker.backup.messages import Pause, Poll, Reply, Resume, Upload, Uploaded
from broker.backup.position_table import PositionTable
from broker.backup.store import ENCRYPTED_MARK, BackupStore
from broker.backup.uploader import Uploader
from broker.environment.environment import Environment
from broker.environment.time_slicing import compute_in_slices
from broker.replication.replica_manager import ReplicaManager
from config.backup_secret import SECRET_KEY
from protocol.ids import Uuid

PAUSE_MS_MAX: Final = 1000
UPLOAD_WAIT_S: Final = 2.0
_OTHER_CUT: Final = Reply(error="another coordinator has begun a backup point", is_race=True)


class Participant:
    def __init__(self, replicas: ReplicaManager, store: BackupStore, environment: Environment) -> None:
        self._replicas = replicas
        self._store = store
        self._clock = environment.clock
        self.uploader = Uploader(store, environment)
        self._cut: Uuid | None = None
        self._table = PositionTable()
        self._pause_timer: asyncio.TimerHandle | None = None
        self._upload: asyncio.Task[Uploaded] | None = None

    async def handle(self, call: Poll | Pause | Resume | Upload) -> Reply:
        match call:
            case Poll():
                return await self._poll(call)
            case Pause():
                return self._pause(call)
            case _ if call.cut != self._cut:
                return _OTHER_CUT
            case Resume():
                return await self._report(call, was_paused=self._resume())
            case Upload():
                return await self._wait_for_upload(call)

    async def _poll(self, call: Poll) -> Reply:
        if call.url != (own := self._store.description):
            if call.url.partition(ENCRYPTED_MARK)[0] == str(self._store.location):
                return Reply(error=f"its {SECRET_KEY} is not the coordinator's: it has {own}, not {call.url}")
            return Reply(error=f"its barnabas.backup.url is {own}, not {call.url}")
        return Reply(digest=await compute_in_slices(self._table.read_digest(self._replicas.by_id), self._clock))

    async def _report(self, call: Resume, *, was_paused: bool) -> Reply:
        found = await compute_in_slices(self._table.read_positions(), self._clock)
        if call.cut != self._cut:
            return _OTHER_CUT
        return replace(self._table.report(found, call.cut, call.known_digest), was_paused=was_paused)

    def _pause(self, call: Pause) -> Reply:
        self.drop_cut()
        # Nothing yields to the event loop between the snapshots and the pause, so no high watermark can move.
        self._cut = call.cut
        self._table.take_snapshots(self._replicas.by_id)
        if call.limit_ms > 0:
            self._replicas.pause_high_watermarks()
            limit_s = min(call.limit_ms, PAUSE_MS_MAX) / 1000
            self._pause_timer = asyncio.get_running_loop().call_later(limit_s, self._resume)
        return Reply()

    def _resume(self) -> bool:
        """Lets the high watermarks advance again after their pause for a backup point. Returns False if the pause had
        already ended, for example by timing out.
        """
        timer, self._pause_timer = self._pause_timer, None
        if timer is None:
            return False
        timer.cancel()
        self._replicas.resume_high_watermarks()
        return True

    async def _wait_for_upload(self, call: Upload) -> Reply:
        if self._upload is None:
            snapshots = self._table.snapshots  # The next cut changes them, but first cancels the upload.
            if any(task.key not in snapshots for task in call.tasks):
                return Reply(error="it is asked to upload a partition that is not in its cut")
            self._upload = asyncio.create_task(self.uploader.upload(call.backup_id, call.number, snapshots, call.tasks))
        upload = self._upload
        # An upload may outlast the timeout of a request, so the coordinator asks repeatedly.
        await asyncio.wait((upload,), timeout=UPLOAD_WAIT_S)
        if upload.cancelled():
            return Reply(uploaded=Uploaded(problem="another coordinator has cancelled an upload"))
        return Reply(uploaded=upload.result() if upload.done() else None)

    def drop_cut(self) -> None:
        self._resume()
        if self._upload is not None:
            self._upload.cancel()
        self._cut = self._upload = None
