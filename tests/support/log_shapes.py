"""Random logs with empty batches, gaps and aborted transactions, and the responses that a consumer must get."""

from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch, build_end_transaction_marker, build_marker_without_producer
from protocol.records.control import EndTransactionMarker
from protocol.records.record import Record

ROLL = None
PRODUCER = {"producer_id": 7, "producer_epoch": 0}


def data_batch(start, end, *, timestamp=1, value=b"value", epoch=0, **fields):
    records = [Record(each, timestamp, b"%d" % each, value) for each in range(start, end)]
    return build_batch(records, partition_leader_epoch=epoch, **fields)


def empty_batch(start, end, *, timestamp=1, epoch=0, **fields):
    return build_batch(
        (), base_offset=start, last_offset=end - 1, max_timestamp=timestamp, partition_leader_epoch=epoch, **fields
    )


def random_shape(random, timestamp):
    """Returns batches, and `ROLL` where a segment ends."""
    parts, offset = [], 0
    for _ in range(random.randint(2, 14)):
        end = offset + random.randint(1, 3)
        kind = random.choice(["data", "large", "shortened", "empty", "empty", "empty", "aborted", "roll", "roll"])
        if kind == "roll":
            parts += [ROLL] if parts and parts[-1] is not ROLL else []
            continue
        if kind == "aborted":
            fields = {"is_transactional": True, "base_sequence": 0, **PRODUCER}
            marker = EndTransactionMarker(False, 0)
            parts += [
                random.choice([data_batch, empty_batch])(offset, end, timestamp=timestamp, **fields),
                build_end_transaction_marker(
                    marker, timestamp=timestamp, base_offset=end, partition_leader_epoch=0, **PRODUCER
                ),
            ]
            end += 1
        elif kind == "shortened":
            last_offset, codec = end + random.randrange(3), random.randrange(2)
            parts.append(data_batch(offset, end, timestamp=timestamp, last_offset=last_offset, compression=codec))
            end = last_offset + 1
        elif kind == "empty":
            parts.append(empty_batch(offset, end, timestamp=timestamp))
        else:
            parts.append(data_batch(offset, end, timestamp=timestamp, value=b"v" * (20_000 if kind == "large" else 5)))
        offset = end
    return parts


def write_shape(log, parts, now_ms=1):
    for part in parts:
        if part is ROLL:
            log.roll(now_ms)
        else:
            log.append_as_follower(part, leader_epoch=0, now_ms=now_ms)


def first_for_consumer(parts, offset, end_offset):
    """Returns the batch with which the response to a consumer must begin."""
    for batch in iter_batches(b"".join(filter(None, parts))):
        if batch.next_offset <= end_offset and any(each.offset >= offset for each in batch.records()):
            return bytes(batch.buffer)
    return build_marker_without_producer(end_offset - 1, partition_leader_epoch=0)
