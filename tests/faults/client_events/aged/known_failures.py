"""What libraries cannot read from Apache Kafka either, as `test_known_failures.py` shows.

A broker sends a range of a file, and does not look at the records in it. A consumer of such a library therefore starts
at the last such place in a log.
"""

from itertools import pairwise

from tests.faults.client_events.aged.stored import is_abort_marker


def find_readable_start(library, isolation, log, offset):
    """Returns the first offset from `offset` on from which the library can read the rest of the log."""
    if library == "kafka-go":
        return _skip_to_last(_find_two_empty_batches, log, offset)
    if library in ("kafka-python", "aiokafka") and isolation == "read_committed":
        return _skip_to_last(_find_empty_markers, log, offset)
    if library == "KafkaJS" and isolation == "read_committed":
        return max(offset, _find_end_of_overlapping_aborts(log))
    return offset


def _find_two_empty_batches(segment):
    """kafka-go takes the second header for a record, and panics."""
    return [first for first, second in pairwise(segment) if not first.records_count and not second.records_count]


def _find_empty_markers(segment):
    """kafka-python and aiokafka raise an exception if a marker has no record."""
    return [each for each in segment if each.is_control and not each.records_count]


def _skip_to_last(find, log, offset):
    """Batches that no record of their segment precedes do not count, because the broker must leave those out."""
    for segment in log.segments:
        for batch in find(segment):
            if any(each.records_count and offset <= each.last_offset < batch.base_offset for each in segment):
                offset = batch.base_offset
    return offset


def _find_end_of_overlapping_aborts(log):
    """KafkaJS delivers aborted records of such transactions. It expects a response to list them by their first offsets
    rather than by their markers, and looks at only one of them for each record."""
    first_offsets, last_markers, aborted = {}, {}, []
    for batch in log.batches:
        producer = batch.producer_id
        if batch.is_control:
            # If the cleaner has removed the transaction's batches, it may have begun right after the previous one.
            first_offset = first_offsets.pop(producer, last_markers.get(producer, 0))
            last_markers[producer] = batch.base_offset
            aborted += [range(first_offset, batch.next_offset)] if is_abort_marker(batch) else []
        elif batch.is_transactional:
            first_offsets.setdefault(producer, batch.base_offset)
    return max((one.stop for one, later in pairwise(aborted) if later.start < one.stop - 1), default=0)
