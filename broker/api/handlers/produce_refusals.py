"""Adds oversized and invalid batches to the node's table of refused requests, which is used for diagnostics.

An oversized batch is left out if the producer's client library will split the batch and send it again.
"""

from __future__ import annotations

from typing import Final

from broker.api.handlers.context import RequestContext
from broker.api.handlers.produce_append import PartitionAppend
from protocol.errors import ErrorCode
from protocol.exchange import SOFTWARE_NAME
from protocol.extensions.refusals import RefusalKey, RefusalKind
from protocol.records.batch import read_batch

_SPLITTING_CLIENTS: Final = frozenset({"apache-kafka-java", "kafka-python", SOFTWARE_NAME})


def remember_refused(append: PartitionAppend, context: RequestContext) -> None:
    error = ErrorCode(append.response.error_code)
    if error is ErrorCode.MESSAGE_TOO_LARGE:
        _remember_oversized(append, context)
    elif error in (ErrorCode.INVALID_RECORD, ErrorCode.INVALID_TIMESTAMP):
        key = RefusalKey(RefusalKind.INVALID, context.principal, append.replica.topic_partition.topic, error=error)
        context.node.refusals.add(key, address=context.client_host)


def _remember_oversized(append: PartitionAppend, context: RequestContext) -> None:
    batch = read_batch(append.records, 0, len(append.records))
    limit = append.replica.settings.rules.max_message_bytes
    size = max(len(append.records), limit + 1)  # It may have grown by recompression.
    has_oversized_record = batch is not None and size > limit * batch.records_count
    if has_oversized_record or context.connection.client_software_name not in _SPLITTING_CLIENTS:
        key = RefusalKey(RefusalKind.TOO_LARGE, context.principal, append.replica.topic_partition.topic)
        context.node.refusals.add(key, address=context.client_host, size_bytes=size)
