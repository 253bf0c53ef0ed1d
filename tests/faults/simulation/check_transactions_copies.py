"""The checker of exactly-once copying: a process reads an input in transactions, writes a copy of each record to an
output, and commits its position with it.

However often the process was killed, fenced or left without a response, a read_committed consumer of the output must
find each input once, in partition order. The committed position must follow the last copied record.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence


def copies(
    inputs: Mapping[int, Sequence[bytes]],
    outputs: Mapping[int, Sequence[bytes]],
    committed: Mapping[int, int],
    *,
    is_finished: bool = True,
) -> Iterator[str]:
    """`inputs` and `outputs` are the values of each partition, in order, as read with read_committed. Input values are
    unique; each copy equals its input and is in the partition with the same number. `committed` is the group's number
    of processed inputs, by partition. With `is_finished`, everything must have been copied."""
    for partition in sorted({*inputs, *outputs}):
        wanted = list(inputs.get(partition, ()))
        places = {value: place for place, value in enumerate(wanted)}
        last, seen = -1, dict[bytes, None]()
        for value in outputs.get(partition, ()):
            place = places.get(value)
            if place is None:
                yield f"{value!r} is in output {partition}, and no input"
            elif value in seen:
                yield f"{value!r} is copied to output {partition} twice"
            elif place < last:
                yield f"{value!r} is copied to output {partition} after what stands behind it"
            seen[value] = None
            last = last if place is None else max(last, place)
        missing = [value for value in wanted[: len(wanted) if is_finished else last + 1] if value not in seen]
        for value in missing:
            yield f"{value!r} of input {partition} is not copied"
        position = committed.get(partition, 0)
        if position != last + 1:
            yield f"the committed position of {partition} is {position}, copied is up to {last + 1}"
