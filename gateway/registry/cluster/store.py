"""Keeps the registry's state in sync with `_schemas`. Only the thread that reads the topic changes the state.

Parsing a schema is slow, and must not delay the lookups on the event loop. So the state has two locks:

- `read_lock` is for the event loop's quick lookups.
- `_turn` is for threads that parse schemas. Request threads release it during each parse (`Store.shared`). The writer
  thread keeps it even while parsing (`Store.held`).

The reader thread takes both locks to change the state.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from client.errors import ClientError, RefusedError, UnreachableError
from common.backoff import Backoff
from gateway.registry.cluster.topic import SchemasTopic
from gateway.registry.state.state import State
from protocol.constants import EARLIEST
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import Uuid
from protocol.internal_topics import SCHEMAS_PRODUCER_ID
from protocol.records.fetched import Fetched, batches_of, next_offset
from protocol.records.record import Record, increment_sequence

PAUSE_S: Final = 0.05
PAUSE_MAX_S: Final = 1.0

logger = logging.getLogger(__name__)


class ReadPosition(NamedTuple):
    """How far the registry has read its topic."""

    offset: int = 0
    sequence: int = 0
    """The producer sequence number for the next batch that any registry writes to `_schemas`.

    All Barnabas registries share one producer id.
    """


class Store:
    def __init__(self, topic: SchemasTopic, new_state: Callable[[], State], on_rejection: Callable[[], object]) -> None:
        """Creates an empty store.

        The thread that reads `_schemas` calls `on_rejection` whenever it finds an invalid record. The callback can then
        arrange to overwrite that record.
        """
        self.state = new_state()
        self.read_lock = threading.Lock()
        self.position = ReadPosition()
        self.is_loaded = False
        """Whether all records that were in the topic at startup have been read."""
        self.problem: ClientError | None = None
        """The error from the last attempt to read `_schemas`, or None if that attempt succeeded."""
        self.cluster_id: str | None = None
        self._topic = topic
        self._new_state = new_state
        self._on_rejection = on_rejection
        self._turn = threading.Condition(threading.Lock())
        self._topic_id: Uuid | None = None
        self._seen: list[Record] | None = None
        self._stopped = threading.Event()

    def start(self) -> None:
        threading.Thread(target=self._run, name="registry-reader", daemon=True).start()

    def stop(self) -> None:
        self._stopped.set()

    @contextmanager
    def held(self) -> Iterator[State]:
        """Keeps the registry's state and its position in `_schemas` from changing during a `with` block.

        The block may run for a long time. It does not delay the lookups on the event loop, because they use a different
        lock.
        """
        with self._turn:
            yield self.state

    @contextmanager
    def shared(self) -> Iterator[State]:
        """Locks the registry's state for a `with` block, except while the block parses or compares schemas.

        The lock is released during that work, because the work is slow. Another thread may therefore change the state
        during any call to the parser.
        """
        with self._turn, self.state.parser.releasing(self._turn):
            yield self.state

    @contextmanager
    def watching(self) -> Iterator[list[Record]]:
        """Collects the `_schemas` records that the reader thread applies during the `with` block.

        Only the writer thread may call this.
        """
        self._seen = []
        try:
            yield self._seen
        finally:
            self._seen = None

    def reach(self, offset: int, until_s: float) -> None:
        """Waits until the registry has read all `_schemas` records before `offset`.

        Raises UnreachableError on timeout.
        """
        with self._turn:
            if not self._turn.wait_for(
                lambda: self.is_loaded and self.position.offset >= offset, until_s - time.monotonic()
            ):
                raise UnreachableError(
                    f"The registry has not read its topic to the end: {self.problem or 'it is slow'}"
                )

    def _run(self) -> None:
        backoff = Backoff(PAUSE_S, PAUSE_MAX_S)
        while not self._stopped.is_set():
            try:
                self._follow()
            except ClientError as error:
                if self._stopped.is_set():
                    break
                if str(error) != str(self.problem):
                    logger.warning("the registry cannot read its topic: %s", error)
                if self.problem is None:
                    backoff.reset()
                self.problem = error
                self._stopped.wait(backoff.next_delay())
            except Exception as error:
                # State and topic may differ now, so the state serves no more requests.
                logger.exception("the reader of the registry has failed")
                self.problem, self.is_loaded = ClientError(f"The reader has failed ({type(error).__name__})"), False
                break
        self._topic.close()

    def _follow(self) -> None:
        self.cluster_id, topic_id = self._topic.open()
        if topic_id != self._topic_id:
            self._restart(topic_id)
        end = self._topic.end()
        while not self._stopped.is_set():
            if not self.is_loaded and self.position.offset >= end:
                with self._turn:
                    self.is_loaded = True
                    self._turn.notify_all()
            try:
                # Only a successful fetch shows that a problem is over, so that fetch must not wait for new records.
                self._apply(self._topic.fetch(self.position.offset, may_wait=self.problem is None))
            except DecodeError as error:
                raise ClientError(f"The topic is damaged at offset {self.position.offset}: {error}") from None
            except RefusedError as error:
                if error.code == ErrorCode.OFFSET_OUT_OF_RANGE:
                    self._topic_id = None
                raise
            self.problem = None

    def _restart(self, topic_id: Uuid) -> None:
        if self.is_loaded:
            logger.warning("the topic of the registry was replaced or has lost records: it is read again")
        start = self._topic.offset(EARLIEST)
        with self._turn, self.read_lock:
            self.state, self.position, self.is_loaded = self._new_state(), ReadPosition(start), False
        self._topic_id = topic_id

    def _apply(self, fetched: Fetched) -> None:
        if not fetched.data:
            return
        records: list[Record] = []
        sequence = self.position.sequence
        for batch in batches_of(fetched):
            records += (each for each in batch.records() if each.offset >= fetched.start)
            if batch.producer_id == SCHEMAS_PRODUCER_ID:
                sequence = increment_sequence(batch.last_sequence, 1)
        with self._turn, self.read_lock:
            problems = [
                (each.offset, problem) for each in records if (problem := self.state.apply(each.key, each.value))
            ]
            self.position = ReadPosition(next_offset(fetched), sequence)
            if (seen := self._seen) is not None:
                seen += records
            self._turn.notify_all()
        for offset, problem in problems:
            logger.warning("the registry skips the record at offset %d: %s", offset, problem)
        if problems:
            self._on_rejection()
