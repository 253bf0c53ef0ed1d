"""Calls every function of a build of the C extension many times, and prints those whose reference counts drift.

    python -m tests.unit.protocol.records.refcounts LIBRARY

It runs as a process of its own, because an extension that drops references can crash Python.
"""

import gc
import json
import socket
import sys
import tempfile
from array import array
from contextlib import suppress
from importlib.machinery import ExtensionFileLoader
from importlib.util import module_from_spec, spec_from_loader

from tests.faults.fuzz import compiled

REPEATS = 50
INPUTS_MAX = 20


class Recorder:
    """Passes calls on to the extension, and keeps them."""

    def __init__(self, native):
        self.native = native
        self.calls = []

    def __getattr__(self, name):
        def call(*arguments):
            self.calls.append((name, arguments))
            return getattr(self.native, name)(*arguments)

        return call


def collect_calls(native, file, sender):
    """Returns calls that succeed, calls that the extension leaves to Python, and calls that raise."""
    recorder = Recorder(native)
    for run, make_inputs in compiled.TARGETS:
        inputs = make_inputs()
        for data in inputs[:: 1 + len(inputs) // INPUTS_MAX]:
            for variant in data, data[: len(data) // 2], b"":
                run(recorder, array("B", variant))
    key_map = bytearray(64 + 24 * 64)
    native.new_key_map(key_map, bytes(16), 64, 40)
    calls = [*recorder.calls, ("key_map_size", (key_map,)), ("crc32c", (key_map, False))]
    calls += [("mark_reachable", ([ring := []], {}, 1)), ("freeze_young", (gc.get_objects, gc.freeze))]
    ring.extend([each] for each in range(2 * REPEATS))
    for batch in compiled.batches()[:3]:
        for records in batch[61:], batch[61:-3]:
            calls.append(("map_records", (key_map, batch[:61], records, 0)))
            calls.append(("filter_records", (key_map, batch[:61], records, (2**62, 10, 20))))
        for fd in file, -1:
            calls.append(("write_batch", (fd, bytearray(batch), 0, len(batch), 5, 1, 0)))
        for topic in "orders", bytes(16), None:
            found = [(topic, 0, 9, 9, 0, len(each), each) for each in (batch, batch * 2000)]
            calls.append(("write_fetched", (12, 1, 0, True, found)))
    if sys.platform == "linux":
        calls.append(("new_window", ()))
        pool, _ = native.new_sync_pool(1)
        calls += [("new_sync_pool", (1,)), ("start_sync", (pool, -1, 1000))]
        calls += [("take_syncs", (pool,)), ("oldest_sync_s", (pool,))]
        for fd, size in (file, 10), (file, 100_000), (-1, 10):
            calls += [("read_cached", (fd, size, 0)), ("read_resident", (native.new_window(), fd, size, 0))]
            calls.append(("send_cached", (sender, b"head", fd, 0, size, b"tail")))
    return calls + [(name, (None, *arguments[1:])) for name, arguments in dict(calls).items()]


def flatten(values):
    for value in values:
        yield value
        if isinstance(value, list | tuple):
            yield from flatten(value)


def measure(function, arguments, watched, repeats):
    for _ in range(repeats):
        with suppress(OSError, TypeError, ValueError):
            function(*arguments)
    return array("q", [sys.getallocatedblocks(), *map(sys.getrefcount, watched)])


def drifts(function, arguments):
    """The interpreter itself changes a few counts once. A leak changes one with every call."""
    watched = list(flatten(arguments))
    before = measure(function, arguments, watched, 5)
    after = measure(function, arguments, watched, REPEATS)
    return any(abs(new - old) > REPEATS // 2 for old, new in zip(before, after, strict=True))


def main(library):
    native = module_from_spec(spec_from_loader(compiled.MODULE, ExtensionFileLoader(compiled.MODULE, library)))
    native.__loader__.exec_module(native)  # This sets up the checksums.
    gc.disable()
    sender, receiver = socket.socketpair()
    sender.setblocking(False)
    with tempfile.TemporaryFile() as file, sender, receiver:
        calls = collect_calls(native, file.fileno(), sender.fileno())
        functions = {name for name, value in vars(native).items() if callable(value)}
        drifting = {name for name, arguments in calls if name in functions and drifts(getattr(native, name), arguments)}
    sys.stdout.write(json.dumps({"drifting": sorted(drifting), "not called": sorted(functions - set(dict(calls)))}))
    sys.stdout.flush()


if __name__ == "__main__":
    main(sys.argv[1])
