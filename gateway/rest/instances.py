"""The REST proxy's consumer instances. Each handles one request at a time, and stays in its group between requests.

A consumer borrows a thread only for a heartbeat, a rebalance or a *job*, which is an operation such as a commit or a
seek. It holds no thread while a request waits for records. One timer schedules the heartbeats of all consumers.

Each user has a separate namespace of instances, so only the user that created an instance can find it. An instance ends
when it is deleted or the process exits. It also ends after `consumer.instance.timeout.ms` without a request. After a
refused login, it only waits for its next request, whose credentials may be newer.

The proxy does not scale to very large consumer groups. During a rebalance, every member of the group needs a thread,
and fetches its topics' metadata separately. One group of 1,000 members on 1,000 partitions overloads a proxy.
"""

from __future__ import annotations

import asyncio
import logging
import math
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from typing import Any, Final, NamedTuple

from client.consumer.consumer import Consumer
from client.settings import Settings
from gateway.http.api import ApiError
from gateway.rest.errors import CONSUMER_EXISTS, CONSUMER_NOT_FOUND, KAFKA_RETRIABLE_ERROR, TOO_MANY
from gateway.rest.settings import ProxySettings
from gateway.rest.workers import Workers

JOBS_MAX: Final = 100
"""The maximum number of requests that may be queued for one consumer instance."""
JOB_S: Final = 60.0
"""How long a request waits for its consumer instance to respond.

The consumer may be busy with a rebalance, which can take 45 s if a member has died.
"""
JOINING_S: Final = 5.0
"""How long a REST request waits for a consumer to join or leave its group.

A request for records may exceed its own timeout by this much while the consumer joins. By default, Kafka delays the
first rebalance of a new group by 3 s.

A request that deletes the consumer waits up to `JOINING_S` for the consumer to close.
"""
CLOSE_S: Final = 3.0
TICK_S: Final = 0.05

logger = logging.getLogger(__name__)


class InstanceKey(NamedTuple):
    owner: str
    group: str
    instance: str


class PollSettings(NamedTuple):
    """The settings with which a consumer instance answers requests for records: the format, the timeout and the minimum
    response size.
    """

    format: str
    timeout_ms: int
    min_bytes: int


def not_found() -> ApiError:
    return ApiError(CONSUMER_NOT_FOUND, "Consumer instance not found.")


class Instance:
    def __init__(
        self, consumer: Consumer, reading: PollSettings, idle_s: float, workers: Workers, on_end: Callable[[], None]
    ) -> None:
        self.reading = reading
        self.turn = asyncio.Lock()
        """The lock that lets only one request at a time fetch records.

        A request holds the lock until the records have been delivered.
        """
        self.consumer = consumer
        self.is_ending = False
        self._idle_s = idle_s
        self._on_end = on_end
        self._used_s = time.monotonic()
        self._workers = workers
        self._jobs: deque[tuple[Callable[[Consumer], Any], Future[Any]]] = deque()
        self._watch: tuple[object, Future[None]] | None = None
        self._is_running = False
        """Whether `run` is queued or in progress. Once the consumer instance has ended, the flag is always True.
        """
        self.due_s = self._used_s + idle_s
        """When the consumer instance must next run even if no request arrives, for example to send a heartbeat."""
        self._lock = threading.Lock()
        self.ended: Future[None] = Future()
        self.ended.set_running_or_notify_cancel()

    def claim(self) -> bool:
        """Reserves the right to call `run`, so that only one thread at a time runs this consumer instance.

        Returns True if the caller got the reservation, and must now schedule `run`. Returns False if `run` is already
        scheduled or running.
        """
        with self._lock:
            was_running, self._is_running, self.due_s = self._is_running, True, math.inf
        return not was_running

    def touch(self, settings: Settings) -> None:
        """Marks the consumer instance as used by a request, which resets its idle timeout.

        From now on, the consumer opens new connections with this request's credentials, from `settings`. The reason is
        that the instance's original token may have expired.
        """
        self._used_s = time.monotonic()
        self.consumer.adopt(settings)

    def submit[T](self, job: Callable[[Consumer], T]) -> Future[T]:
        """Queues the function `job` to be called with the consumer, and returns a future for its result.

        Raises ApiError if the consumer is shutting down, or its queue is full.
        """
        future: Future[T] = Future()
        with self._lock:
            if self.is_ending:
                raise not_found()
            if len(self._jobs) >= JOBS_MAX:
                raise ApiError(TOO_MANY, f"{JOBS_MAX} other requests wait for this consumer")
            self._jobs.append((job, future))
        self._wake()
        return future

    async def do[T](self, job: Callable[[Consumer], T]) -> T:
        """Calls the function `job` with the consumer, and returns its result.

        Raises ApiError, or any exception that `job` raises.
        """
        try:
            async with asyncio.timeout(JOB_S):
                return await asyncio.wrap_future(self.submit(job))
        except TimeoutError:
            cause = self.consumer.last_error or "its group is still rebalancing"
            raise ApiError(KAFKA_RETRIABLE_ERROR, f"The consumer has not answered in {JOB_S:g} s: {cause}") from None

    def watch(self) -> Future[None]:
        """Returns a future that completes when the consumer's state changes or the instance ends.

        Call this only from a job, that is, from a function passed to `submit` or `do`.
        """
        changed: Future[None] = Future()
        self._watch = (self.consumer.state, changed)
        return changed

    def end(self) -> None:
        """Tells the consumer to finish its queued jobs, commit offsets if auto-commit is on, and leave its group."""
        with self._lock:
            self.is_ending = True
        self._wake()

    def run(self) -> None:
        """Runs the consumer's queued operations, and sends a heartbeat if one is due.

        If the instance has been deleted or has timed out, this also closes the consumer.
        """
        try:
            if self._work():
                return
        except Exception:
            logger.exception("A consumer has failed")
        with self._lock:
            self.is_ending = True
        self._notify_watcher()
        for _, future in self._jobs:
            if future.set_running_or_notify_cancel():
                future.set_exception(not_found())
        try:
            self.consumer.close()
        except Exception:
            logger.exception("A consumer has failed to close")
        self._on_end()
        self.ended.set_result(None)

    def _wake(self) -> None:
        if self.claim():
            self._workers.submit(self.run)

    def _notify_watcher(self) -> None:
        if self._watch is not None and (self.is_ending or self._watch[0] != self.consumer.state):
            (_, changed), self._watch = self._watch, None
            if changed.set_running_or_notify_cancel():
                changed.set_result(None)

    def _work(self) -> bool:
        """Runs the consumer's queued operations until none is left.

        Returns True normally, and False if the consumer must be closed because the instance was ended or has timed out.
        """
        while True:
            wait_s = 0.0 if self.is_ending else self.consumer.maintain()
            self._notify_watcher()
            with self._lock:
                if not self._jobs:
                    now_s = time.monotonic()
                    if self.is_ending or now_s >= self._used_s + self._idle_s:
                        self.is_ending = True
                        return False
                    self._is_running, self.due_s = False, min(now_s + wait_s, self._used_s + self._idle_s)
                    return True
                job, future = self._jobs.popleft()
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(job(self.consumer))
                except Exception as error:
                    future.set_exception(error)
                self._used_s = time.monotonic()


class Instances:
    def __init__(self, settings: ProxySettings) -> None:
        self._settings = settings
        self._named: dict[InstanceKey, Instance] = {}
        self._alive: dict[object, tuple[InstanceKey, Instance]] = {}
        """All consumer instances, including deleted ones that are still closing.

        A new instance may already have the same name as one that is still closing.
        """
        self._lock = threading.Lock()
        self._workers = Workers("rest-consumer")
        self._has_timer = False

    def __len__(self) -> int:
        return len(self._alive)

    def create(self, name: InstanceKey, consumer: Consumer, reading: PollSettings) -> None:
        """Registers a new consumer instance. Raises ApiError if its name is taken or a limit is reached."""
        key = object()
        with self._lock:
            if name in self._named and not self._named[name].is_ending:
                text = "Consumer with specified consumer ID already exists in the specified consumer group."
                raise ApiError(CONSUMER_EXISTS, text)
            self._check_capacity(name.owner)
            idle_s = self._settings.instance_timeout_ms / 1000
            instance = Instance(consumer, reading, idle_s, self._workers, lambda: self._forget(key))
            if not self._has_timer:
                threading.Thread(target=self._run_timer, name="rest-consumer-timer", daemon=True).start()
                self._has_timer = True
            self._named[name], self._alive[key] = instance, (name, instance)

    def get(self, name: InstanceKey) -> Instance:
        """Returns a consumer instance by name. Raises ApiError if it does not exist."""
        instance = self._named.get(name)
        if instance is None or instance.is_ending:
            raise not_found()
        return instance

    def close(self) -> None:
        with self._lock:
            instances = [instance for _, instance in self._alive.values()]
        for instance in instances:
            instance.end()
        deadline = time.monotonic() + CLOSE_S
        for instance in instances:
            with suppress(TimeoutError):
                instance.ended.result(max(deadline - time.monotonic(), 0.0))

    def _run_timer(self) -> None:
        while True:
            time.sleep(TICK_S)
            now_s = time.monotonic()
            with self._lock:
                if not self._alive:
                    self._has_timer = False
                    return
                due = [instance for _, instance in self._alive.values() if instance.due_s <= now_s]
            self._workers.submit_background([instance.run for instance in due if instance.claim()])

    def _check_capacity(self, owner: str) -> None:
        limit = self._settings.instances_max
        remedy = "delete one, or raise consumer.instances.max"
        if len(self._alive) >= limit:
            raise ApiError(TOO_MANY, f"The proxy has its limit of {limit} consumers: {remedy}")
        # One user must not take all slots.
        if owner and 2 * sum(name.owner == owner for name, _ in self._alive.values()) >= limit:
            raise ApiError(TOO_MANY, f"A user can have half of the proxy's {limit} consumers: {remedy}")

    def _forget(self, key: object) -> None:
        with self._lock:
            name, instance = self._alive.pop(key)
            if self._named.get(name) is instance:
                del self._named[name]
