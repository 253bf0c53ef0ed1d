"""TxnOffsetCommit (API key 28), versions 0-6: commits a group's offsets as part of a transaction.

The group's partition of `__consumer_offsets` must be in the transaction. Before version 5, clients add that partition
with AddOffsetsToTxn. From version 5, the group coordinator adds it (KIP-890). Topics are identified by id from version
6. Counterpart: KafkaApis.handleTxnOffsetCommitRequest; KIP-98, KIP-447.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Mapping
from typing import Any, Final

from msgspec.structs import replace

from broker.api.handlers.committed_topics import merge_results, split_committable
from broker.api.handlers.context import RequestContext
from broker.coordinator.groups.errors import txn_commit_error
from broker.coordinator.runtime.results import ResultOrFuture, map_result
from broker.coordinator.transactions.transaction_verification import SupportedOperation
from protocol.errors import ErrorCode
from protocol.messages.txn_offset_commit import TxnOffsetCommitRequest, TxnOffsetCommitResponse

LOADING_VERSION: Final = 2
"""The first TxnOffsetCommit version whose response may have COORDINATOR_LOAD_IN_PROGRESS. Older producers may crash on
that error (KAFKA-7296).
"""
ABORTABLE_VERSION: Final = 4
ADDING_VERSION: Final = 5
TOPIC_ID_VERSION: Final = 6
_KNOWN_ERRORS: Final[Mapping[int, int]] = {
    ErrorCode.GROUP_ID_NOT_FOUND: ErrorCode.ILLEGAL_GENERATION,
    ErrorCode.STALE_MEMBER_EPOCH: ErrorCode.ILLEGAL_GENERATION,
}
_KNOWN_ERRORS_BEFORE_LOADING: Final[Mapping[int, int]] = {
    **_KNOWN_ERRORS,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS: ErrorCode.COORDINATOR_NOT_AVAILABLE,
}


def handle(
    request: TxnOffsetCommitRequest, context: RequestContext
) -> ResultOrFuture[TxnOffsetCommitResponse] | Coroutine[Any, Any, ResultOrFuture[TxnOffsetCommitResponse]]:
    version = context.api_version
    accepted, others = split_committable(request.topics, context, by_id=version >= TOPIC_ID_VERSION)
    refused = [
        response
        for topic, error in others
        for response in txn_commit_error(TxnOffsetCommitRequest(topics=[topic]), error).topics
    ]
    if not accepted:
        return TxnOffsetCommitResponse(topics=merge_results(refused, ()))

    def respond(committed: TxnOffsetCommitResponse) -> TxnOffsetCommitResponse:
        if version < TOPIC_ID_VERSION:
            _replace_later_errors(committed, version)
        return TxnOffsetCommitResponse(topics=merge_results(refused, committed.topics))

    response = context.node.groups.commit_transactional_offsets(
        replace(request, topics=accepted), _operation(version), context.node.transaction_verifier
    )
    if isinstance(response, TxnOffsetCommitResponse | asyncio.Future):
        return map_result(response, respond)

    async def when_verified() -> ResultOrFuture[TxnOffsetCommitResponse]:
        return map_result(await response, respond)

    return when_verified()


def _operation(version: int) -> SupportedOperation:
    if version >= ADDING_VERSION:
        return SupportedOperation.ADD
    return SupportedOperation.VERIFY_ABORTABLE if version >= ABORTABLE_VERSION else SupportedOperation.VERIFY


def _replace_later_errors(response: TxnOffsetCommitResponse, version: int) -> None:
    """Replaces error codes that are too new for this request version. Each is replaced by an older code that the
    producer knows.
    """
    known = _KNOWN_ERRORS if version >= LOADING_VERSION else _KNOWN_ERRORS_BEFORE_LOADING
    for topic in response.topics:
        for partition in topic.partitions:
            partition.error_code = known.get(partition.error_code, partition.error_code)
