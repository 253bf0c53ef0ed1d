"""Gives a replica another record at one offset, with a valid checksum, as a mix-up of disks does."""

from protocol.records.batch import ATTRIBUTES_POSITION, CRC_POSITION, HEADER_BYTES, iter_batches
from protocol.records.crc import crc32c
from protocol.wire import decode_varint


def with_other_value(data, offset):
    """Returns a segment's bytes with one bit of a value changed. A second call undoes that. The batch must not be
    compressed."""
    batch = next(each for each in iter_batches(data) if each.base_offset <= offset < each.next_offset)
    changed, start = bytearray(batch.buffer), HEADER_BYTES
    for record in batch.records():
        length, start = decode_varint(changed, start)
        if record.offset == offset:
            changed[changed.rindex(record.value, start, start + length - 1) + len(record.value) - 1] ^= 1
        start += length
    changed[CRC_POSITION:ATTRIBUTES_POSITION] = crc32c(changed[ATTRIBUTES_POSITION:]).to_bytes(4)
    position = data.index(batch.buffer)
    return data[:position] + changed + data[position + batch.size :]


def change_value(disk, log, offset):
    path = next(each for each in reversed(log.segments) if each.base_offset <= offset).path()
    disk.tamper(path, with_other_value(disk.read_bytes(path), offset))
