"""A simulated transactional producer that behaves like Kafka's clients, with either of two protocols. In
transaction.version 2, brokers add partitions and every transaction has its own epoch (KIP-890). In the older one, the
client adds them and keeps its epoch.

It belongs to one process and ends with it. Once another producer has its transactional id, or the coordinator has
aborted its transaction, it raises `FencedError`. Other errors that end the transaction raise `MustAbortError`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from protocol.errors import ErrorCode
from protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse
from protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnResponse
from protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.messages.txn_offset_commit import TxnOffsetCommitRequest, TxnOffsetCommitResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.simulation.clients import TOPIC, Client
from tests.faults.simulation.group_client import GROUP, TRANSACTION, CoordinatorOf
from tests.faults.simulation.loop import WALL_START_MS
from tests.faults.simulation.transaction_history import Outcome


class FencedError(Exception):
    """The producer is fenced: all its further requests fail."""


class MustAbortError(Exception):
    """The transaction cannot be committed."""


class Dialect(NamedTuple):
    """Versions of requests."""

    produce: int
    init_producer_id: int
    txn_offset_commit: int
    end_txn: int
    adds_partitions: bool
    """The client does it, and keeps its epoch."""


OLDER: Final = Dialect(produce=9, init_producer_id=4, txn_offset_commit=3, end_txn=3, adds_partitions=True)
NEWER: Final = Dialect(produce=12, init_producer_id=5, txn_offset_commit=5, end_txn=5, adds_partitions=False)
ADDING: Final = 3
"""Version of AddPartitionsToTxn and AddOffsetsToTxn."""
REQUEST_TIMEOUTS_S: Final = (1.0, 8.0, 8.0)
"""How long to wait for a response, and to retry a request before giving up the transaction. The shortest is less than a
request may be in flight, so some requests arrive after their transaction has ended."""
PATIENCE_AT_END_S: Final = 20.0

_FENCED: Final = frozenset({ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_ID_MAPPING})
_HOPELESS: Final = frozenset(
    {
        ErrorCode.INVALID_PRODUCER_EPOCH,
        ErrorCode.INVALID_TXN_STATE,
        ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode.TRANSACTION_ABORTABLE,
        ErrorCode.UNKNOWN_PRODUCER_ID,
    }
)
"""The errors that are fatal for this transaction."""


class TransactionalProducer(Client):
    def __init__(
        self,
        *arguments: Any,
        transactional_id: str,
        dialect: Dialect,
        timeout_ms: int,
        counts: Counter[str],
        **options: Any,
    ) -> None:
        super().__init__(*arguments, **options)
        self.counts = counts
        self._transactional_id = transactional_id
        self._dialect = dialect
        self._timeout_ms = timeout_ms
        self.request_timeout_s = self.rng.choice(REQUEST_TIMEOUTS_S)
        self._coordinator = CoordinatorOf(self, transactional_id, TRANSACTION)
        self._groups: dict[str, CoordinatorOf] = {}
        self._producer_id = -1
        self._epoch = -1
        self._sequences: dict[int, int] = {}
        """The next one, by partition."""
        self._added: dict[int | str, None] = {}
        """Partitions and groups that are part of the transaction."""
        self._is_unsure = False
        """A request in this epoch got no response. It may take effect later, and must not count then."""
        self.is_fenced = False

    async def begin(self) -> None:
        """Takes the transactional id, which aborts any transaction of its previous owner."""
        request = InitProducerIdRequest(
            transactional_id=self._transactional_id,
            transaction_timeout_ms=self._timeout_ms,
            producer_id=self._producer_id,
            producer_epoch=self._epoch,
        )
        version = self._dialect.init_producer_id
        while True:
            answer = await self._coordinator.ask(request, InitProducerIdResponse, version)
            if answer is not None:
                self._check(answer.error_code)
                if self._coordinator.is_good(answer.error_code):
                    return self._goes_on_as(answer.producer_id, answer.producer_epoch)
            await self.pause(0.3)

    def _goes_on_as(self, producer_id: int, epoch: int) -> None:
        if (producer_id, epoch) != (self._producer_id, self._epoch):
            self._sequences.clear()
            self._is_unsure = False
        self._producer_id, self._epoch = producer_id, epoch
        self._added.clear()

    async def renew(self) -> None:
        """Called before a transaction. After an unanswered request it needs a new epoch, in which no delayed request
        arrives (KIP-360); the newer protocol gives every transaction one."""
        if self._is_unsure:
            await self.begin()

    # Within a transaction.

    async def send(self, partition: int, values: Sequence[bytes]) -> int:
        """Returns the offset of the first record, or -1 if it is unknown."""
        return await self.send_records(
            partition, [Record(index, WALL_START_MS, None, value) for index, value in enumerate(values)]
        )

    async def send_records(self, partition: int, records: Sequence[Record]) -> int:
        """As `send`; their offsets count from 0."""
        await self._add(partition)
        first = self._sequences.get(partition, 0)
        data = build_batch(
            records,
            producer_id=self._producer_id,
            producer_epoch=self._epoch,
            base_sequence=first,
            is_transactional=True,
        )
        part = ProduceRequest.PartitionProduceData(index=partition, records=data)
        topic = ProduceRequest.TopicProduceData(name=self.topic, partition_data=[part])
        request = ProduceRequest(
            transactional_id=self._transactional_id, acks=-1, timeout_ms=3000, topic_data=[topic]
        )  # fmt: skip
        base_offset = -1

        async def ask() -> int | None:
            nonlocal base_offset
            response = await self.ask_leader(partition, request, self._dialect.produce)
            if response is None:
                return None
            assert isinstance(response, ProduceResponse)
            answer = response.responses[0].partition_responses[0]
            base_offset = answer.base_offset
            if answer.error_code:
                self.forget(partition)
            return answer.error_code

        self._added[partition] = None
        await self._insist(ask)
        self._sequences[partition] = first + len(records)
        return base_offset

    async def _add(self, partition: int) -> None:
        if not self._dialect.adds_partitions or partition in self._added:
            return
        topic = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic(name=self.topic, partitions=[partition])
        request = AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=self._transactional_id,
            v3_and_below_producer_id=self._producer_id,
            v3_and_below_producer_epoch=self._epoch,
            v3_and_below_topics=[topic],
        )

        async def ask() -> int | None:
            answer = await self._coordinator.ask(request, AddPartitionsToTxnResponse, ADDING)
            if answer is None:
                return None
            code = answer.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
            return self._heard(code)

        await self._insist(ask)

    async def commit_offsets(self, group: str, offsets: Mapping[int, tuple[int, int]]) -> None:
        """As part of the transaction; offset and leader's epoch of the records before it, by partition of `TOPIC`."""
        await self._add_offsets(group)
        part = TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition
        parts = [
            part(partition_index=partition, committed_offset=offset, committed_leader_epoch=epoch)
            for partition, (offset, epoch) in offsets.items()
        ]
        request = TxnOffsetCommitRequest(
            transactional_id=self._transactional_id,
            group_id=group,
            producer_id=self._producer_id,
            producer_epoch=self._epoch,
            topics=[TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic(name=TOPIC, partitions=parts)],
        )
        coordinator = self._groups.setdefault(group, CoordinatorOf(self, group, GROUP))

        async def ask() -> int | None:
            answer = await coordinator.ask(request, TxnOffsetCommitResponse, self._dialect.txn_offset_commit)
            if answer is None:
                return None
            codes = [each.error_code for topic in answer.topics for each in topic.partitions]
            return next((code for code in codes if not coordinator.is_good(code)), ErrorCode.NONE)

        self._added[group] = None
        await self._insist(ask)

    async def _add_offsets(self, group: str) -> None:
        if not self._dialect.adds_partitions or group in self._added:
            return
        request = AddOffsetsToTxnRequest(
            transactional_id=self._transactional_id,
            producer_id=self._producer_id,
            producer_epoch=self._epoch,
            group_id=group,
        )

        async def ask() -> int | None:
            answer = await self._coordinator.ask(request, AddOffsetsToTxnResponse, ADDING)
            return None if answer is None else self._heard(answer.error_code)

        await self._insist(ask)

    async def _insist(self, ask: Callable[[], Awaitable[int | None]]) -> None:
        """Retries until it succeeds. `ask` returns an error code, or None if there is no response."""
        deadline = self.loop.now + self.request_timeout_s
        while True:
            code = await ask()
            if code in (ErrorCode.NONE, ErrorCode.DUPLICATE_SEQUENCE_NUMBER):
                return
            self._is_unsure = True
            self._check(code)
            if code in _HOPELESS or self.loop.now > deadline:
                raise MustAbortError("no answer" if code is None else ErrorCode(code).name)
            await self.pause(0.2)

    def _check(self, code: int | None) -> None:
        if code in _FENCED:
            self.is_fenced = True
            raise FencedError(ErrorCode(code).name)

    def _heard(self, code: int) -> int:
        """Handles a response from the coordinator, which may have moved."""
        self._coordinator.is_good(code)
        return code

    # Ending a transaction.

    async def end(self, *, is_commit: bool) -> Outcome:
        """Returns OK if it ended as requested, FAIL if not, and INFO if that is unknown. The producer is usable only
        after OK."""
        if not self._added:
            return Outcome.OK
        request = EndTxnRequest(
            transactional_id=self._transactional_id,
            producer_id=self._producer_id,
            producer_epoch=self._epoch,
            committed=is_commit,
        )
        deadline = self.loop.now + PATIENCE_AT_END_S
        refused = Outcome.FAIL
        while self.loop.now < deadline:
            answer = await self._coordinator.ask(request, EndTxnResponse, self._dialect.end_txn)
            if answer is not None:
                if self._coordinator.is_good(answer.error_code):
                    if not self._dialect.adds_partitions:
                        self._goes_on_as(answer.producer_id, answer.producer_epoch)
                    self._added.clear()
                    self.counts["commits" if is_commit else "aborts"] += 1
                    return Outcome.OK
                self.is_fenced = answer.error_code in _FENCED
                if self.is_fenced or answer.error_code in _HOPELESS:
                    return refused
            refused = Outcome.INFO
            self._is_unsure = True
            await self.pause(0.2)
        return Outcome.INFO
