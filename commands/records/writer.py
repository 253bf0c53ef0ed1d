"""Produces records with librdkafka."""

from __future__ import annotations

import signal
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from typing import Any, Final, Self

from admin.records import ProducerRecord
from client.errors import ClientError, RefusedError
from commands.connecting.librdkafka import as_client_errors, is_refusal, library, text_of, warn_of_error
from commands.records.send_window import SendWindow
from common.escaping import escape
from common.quantities import pluralize
from protocol.errors import ErrorCode

SLICE_S: Final = 0.2
"""The maximum time that one call into librdkafka may block while it waits for deliveries. Ctrl-C is not noticed during
that time.
"""
EXPLAIN_AFTER_WAITS: Final = 5
"""How many waits for queued records pass before an interrupted command prints why it is still running.

Each wait takes `SLICE_S` seconds.
"""
ROOM_POLL_S: Final = 0.01
RECORD_OVERHEAD_BYTES: Final = 10
METADATA_TIMEOUT_S: Final = 5
ANY_PARTITION: Final = -1
NOW: Final = 0
_BATCH_BYTES: Final = "batch.size"
_DEFAULT_BATCH_BYTES: Final = 1_000_000


class RecordRejectedError(ClientError):
    """Raised when librdkafka refuses to queue a record. The record gets no delivery callback. The writer remains
    usable.
    """


class Writer:
    """Use a writer in a `with` statement, which closes it. librdkafka's threads call into Python, for example to verify
    a certificate, and such a call hangs the process if Python is already exiting.
    """

    def __init__(self, settings: Mapping[str, Any], on_delivery: Callable[[Any, Any], None]) -> None:
        """Creates the producer. When a record is written or has failed, `on_delivery` is called with two arguments: the
        error or None, and librdkafka's message object.
        """
        self._on_delivery = on_delivery
        self._refusal = ""
        """The last authentication or authorization failure."""
        self._is_refused = False
        self._has_written = False
        self._pending = 0
        """The number of records without a delivery result. librdkafka's own count is not used, because it includes
        events such as connection errors.
        """
        self.window = SendWindow()
        self._topic = ""
        """The topic of the most recently written record."""
        self.stopped_by: int | None = None
        """The signal that made `flush` discard the pending records, if any."""
        self._settings = {_BATCH_BYTES: _DEFAULT_BATCH_BYTES, **settings, "error_cb": self._on_error}
        self._producer = self._create_producer()
        self._callback = self._report_delivery
        """Bound only once. A new method object for each queued record would keep the garbage collector busy."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *details: object) -> None:
        self._close_producer()

    def _close_producer(self) -> None:
        """Discards the records that `flush` has not delivered, and waits for librdkafka's threads to stop."""
        with suppress(library().KafkaException), closing(self._producer):  # The caller already has a fatal error.
            self._producer.purge()
            self._producer.poll(0)

    @property
    def pending(self) -> int:
        return self._pending

    def _create_producer(self) -> Any:
        with as_client_errors():
            return library().Producer(self._settings)

    def limit_batches(self, size_bytes: int) -> None:
        """Lowers the producer's batch.size to at most `size_bytes`.

        The settings of a librdkafka producer cannot be changed, so this creates a new producer. The old producer first
        delivers its queued records, to keep records in order.
        """
        if size_bytes < self._settings[_BATCH_BYTES]:
            self.wait_for_outcomes()
            self._settings[_BATCH_BYTES] = size_bytes
            producer = self._create_producer()
            self._close_producer()
            self._producer = producer

    def wait_for_outcomes(self) -> None:
        """Waits until every queued record is written or has failed. Unlike `flush`, leaves the signal handlers
        alone.
        """
        with self._translate_errors():
            while self._pending and self._producer.flush(SLICE_S):
                self._drop_refused()

    def wait_for_room(self, is_stopping: Callable[[], object]) -> None:
        """Waits until the producer's queue has room for more records, or until `is_stopping` returns true.

        Call this whenever `window.is_full`. Time in the queue counts toward a record's delivery timeout. So on a slow
        link, records would time out if the queue kept growing.
        """
        with self._translate_errors():
            while self.window.is_full and not is_stopping():
                self._producer.flush(ROOM_POLL_S)  # Unlike `poll`, it does not wait for linger.ms.
                self._drop_refused()

    def write(self, topic: str, record: ProducerRecord, size: int | None = None) -> None:
        """Queues a record, which librdkafka's threads then send. Call `poll` now and then, to get the results.

        `size` is the record's `count_bytes()`, if the caller has that already.
        """
        self._topic = topic
        partition = ANY_PARTITION if record.partition is None else record.partition
        timestamp, headers = record.timestamp or NOW, record.headers or None
        # Keywords would make the call a third slower. The None is for `on_delivery`, an alias of `callback`.
        arguments = (topic, record.value, record.key, partition, self._callback, None, timestamp, headers)
        try:
            self._producer.produce(*arguments)
        except BufferError, library().KafkaException:
            self._write_again(topic, arguments)
        self._pending += 1
        self.window.add(RECORD_OVERHEAD_BYTES + (size or record.count_bytes()))

    def _write_again(self, topic: str, arguments: tuple[Any, ...]) -> None:
        """Handles a record that librdkafka did not queue at once. Raises RecordRejectedError if that is final."""
        with self._translate_errors():
            error = self._enqueue(arguments)
            if error is not None and error.code() not in (error.MSG_SIZE_TOO_LARGE, error._INVALID_ARG):
                # librdkafka caches a topic's error for minutes, even if the topic or an ACL has been created since.
                error = self._refresh_metadata(topic) or self._enqueue(arguments)
        if error is not None:
            self.poll(0)
            text = error.str().removeprefix("Unable to produce message: ")
            raise RecordRejectedError(escape(str(RefusedError(error.code(), text, "write", topic=topic))))

    def poll(self, timeout_s: float) -> None:
        """Runs the delivery callbacks of finished records. If no record has finished yet, waits up to `timeout_s`, but
        never longer than SLICE_S.
        """
        with self._translate_errors():
            self._producer.poll(min(timeout_s, SLICE_S))
            self._drop_refused()

    def flush(self, *, is_stopping: bool = False) -> None:
        """Waits until every queued record is written or has failed. SIGINT or SIGTERM discards the remaining records.

        Set `is_stopping` if the user has already interrupted the input. If the wait is long, this method then prints
        why the command is still running.
        """
        for each in (signal.SIGINT, signal.SIGTERM):
            if signal.getsignal(each) is not signal.SIG_IGN:
                signal.signal(each, self._give_up)
        slices = 0
        with self._translate_errors():
            while self._producer.flush(SLICE_S):
                self._drop_refused()
                slices += 1
                if self.stopped_by is not None:
                    self._producer.purge()
                elif is_stopping and slices == EXPLAIN_AFTER_WAITS:
                    records = pluralize(self._pending, "record")
                    print(f"Waiting until {records} can be written. Ctrl-C cancels.", file=sys.stderr)

    def _give_up(self, number: int, _: object) -> None:
        self.stopped_by = number
        signal.signal(number, signal.SIG_DFL)

    @contextmanager
    def _translate_errors(self) -> Iterator[None]:
        """Turns librdkafka's exceptions into ClientError.

        If the user has no write permission on any topic, the request for a producer id fails with
        CLUSTER_AUTHORIZATION_FAILED. That error is misleading, so it is reported as a missing write permission on the
        topic.
        """
        errors = library()
        with as_client_errors():
            try:
                yield
            except errors.KafkaException as error:
                if error.args[0].code() != ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
                    raise
                self._producer.purge()
                raise RefusedError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, None, "write", topic=self._topic) from None

    def _on_error(self, error: Any) -> None:
        """librdkafka's callback for connection errors."""
        if is_refusal(error):
            self._refusal, self._is_refused = text_of(error), True
        else:
            warn_of_error(error)

    def _drop_refused(self) -> None:
        """Discards the queued records after an authentication failure, as Java's producer does. Otherwise librdkafka
        would retry them until they time out.

        Nothing is discarded if this producer has already written a record. In that case the producer has logged in
        before, and other brokers may still accept its credentials.
        """
        if self._is_refused and not self._has_written:
            self._is_refused = False
            self._producer.purge(in_flight=False)

    def _report_delivery(self, error: Any, message: Any) -> None:
        self._pending -= 1
        self.window.remove(message.latency() or 0.0)
        if error is None:
            self._has_written = True
        else:
            errors = library().KafkaError
            if error.code() in (errors._PURGE_QUEUE, errors._PURGE_INFLIGHT) and self.stopped_by is not None:
                error = errors(errors._FAIL, "interrupted before a node confirmed it")
            elif error.code() == errors._PURGE_QUEUE and self._refusal:
                error = errors(errors._AUTHENTICATION, self._refusal)
        self._on_delivery(error, message)

    def _refresh_metadata(self, topic: str) -> Any:
        """Fetches a topic's metadata, and returns the error that librdkafka reports for the topic, or None."""
        try:
            return self._producer.list_topics(topic, METADATA_TIMEOUT_S).topics[topic].error
        except library().KafkaException as error:
            return error.args[0]

    def _enqueue(self, arguments: tuple[Any, ...]) -> Any:
        """Passes a record to librdkafka, waiting while its queue is full. Returns the error if librdkafka rejects the
        record, and otherwise None.
        """
        while True:
            try:
                self._producer.produce(*arguments)
            except BufferError:
                self._producer.poll(SLICE_S)
                self._drop_refused()
            except library().KafkaException as error:
                if error.args[0].code() != library().KafkaError._FATAL:
                    return error.args[0]
                self._producer.poll(0)  # Raises the cause, which this exception does not name.
                raise
            else:
                return None
