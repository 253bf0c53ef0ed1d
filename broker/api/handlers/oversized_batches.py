"""Remembers the batches that exceed `max.message.bytes`, unless their producer can split them and try again."""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.api.handlers.produce_append import PartitionAppend
from protocol.extensions.refusals import RefusalKey, RefusalKind
from protocol.records.batch import read_batch


def remember_oversized(append: PartitionAppend, context: RequestContext) -> None:
    batch = read_batch(append.records, 0, len(append.records))
    limit = append.replica.settings.rules.max_message_bytes
    size = max(len(append.records), limit + 1)  # It may have grown by recompression.
    has_oversized_record = batch is not None and size > limit * batch.records_count
    connection = context.connection
    never_splits = "rdkafka" in f"{connection.client_software_name} {connection.client_software_version}"
    if has_oversized_record or never_splits:
        key = RefusalKey(RefusalKind.TOO_LARGE, context.principal, append.replica.topic_partition.topic)
        context.node.refusals.add(key, address=context.client_host, size_bytes=size)
