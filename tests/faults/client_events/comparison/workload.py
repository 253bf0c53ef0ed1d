"""A process with one library's producer and consumer, configured for a cell (`../programs/`, named "workload").

Its arguments are the `NAME=VALUE` of `build_options`. It prints `ready` once its producer exists. For each input line
`send TOPIC KEY PADDING` it writes a record to partition 0, whose value is the key and that many spaces. It later prints
`acknowledged KEY` or `rejected KEY`. The input line `consume` starts its consumer, which prints `polled KEY...` for
each poll with records, and `ended consumer` if the library gives up. It exits at the end of its input.
"""

import subprocess
from contextlib import suppress
from threading import Thread

from tests.faults.client_events.libraries import LIBRARIES

PARTITIONS = 3
TIMEOUT_S = 12
SLOW_LINK_TIMEOUT_S = 60
REFRESH_S = 2
"""Of the metadata. So a producer learns of a new leader while its first requests still wait at the old one."""
PAUSES = {"per_batch": (7, 2.5), "pausing": (5, TIMEOUT_S + 1)}
"""After how many polls a consumer pauses, and for how many seconds. It then reads the rest without pauses."""
SPLIT_BATCH_BYTES = 200_000


def build_options(cell, bootstrap):
    pauses, pause_s = PAUSES.get(cell.consumer, (0, 0))
    is_bulk, is_slow = cell.consumer == "bulk", cell.link == "slow"
    return {
        "bootstrap": bootstrap,
        "topic": cell.name,
        "partitions": PARTITIONS,
        "timeout_ms": 1000 * (SLOW_LINK_TIMEOUT_S if is_slow else TIMEOUT_S),
        "refresh_ms": 1000 * REFRESH_S,
        "assigns": int(cell.joining == "assign"),
        "isolation": cell.isolation,
        "pauses": pauses,
        "pause_ms": int(1000 * pause_s),
        "poll_records": 5000 if is_bulk else 500,
        # For these, 0 is the library's default.
        "fetch_bytes": (4 << 20) * is_bulk,
        "fetch_min_bytes": 100_000 * is_bulk,
        "batch_bytes": SPLIT_BATCH_BYTES * (cell.producer == "split"),
    }


def build_command(cell):
    """Also builds the program, if that is necessary."""
    return next(each for each in LIBRARIES if each.name == cell.library).command("workload")


class Workload:
    def __init__(self, cell, prefix, bootstrap, log_file):
        """`prefix` runs a command on the cell's host."""
        self.sent, self.polls, self.acknowledged, self.rejected = [], [], set(), set()
        self.is_ready = self.has_ended = False
        self._topic = cell.name
        options = [f"{name}={value}" for name, value in build_options(cell, bootstrap).items()]
        with log_file.open("w") as log:
            self._process = subprocess.Popen(
                [*prefix, *build_command(cell), *options],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
                start_new_session=True,
            )
        self._reader = Thread(target=self._read_output)
        self._reader.start()

    def _read_output(self):
        for kind, *words in map(str.split, self._process.stdout):
            if kind == "polled":
                self.polls.append(words)
            elif kind in ("acknowledged", "rejected"):
                getattr(self, kind).update(words)
            self.is_ready |= kind == "ready"
            self.has_ended |= kind == "ended"
        self.has_ended = True

    @property
    def read(self):
        return [key for keys in self.polls.copy() for key in keys]

    @property
    def pending(self):
        return [key for key in self.sent if key not in self.acknowledged and key not in self.rejected]

    def send(self, count=1, padding=100):
        keys = [f"sent-{len(self.sent) + each}" for each in range(count)]
        self.sent += keys
        self._write("".join(f"send {self._topic} {key} {padding}\n" for key in keys))

    def send_to(self, topic, key):
        """Sends a record that is not judged."""
        self._write(f"send {topic} {key} 0\n")

    def start_consumer(self):
        self._write("consume\n")

    def _write(self, lines):
        with suppress(BrokenPipeError):
            self._process.stdin.write(lines)
            self._process.stdin.flush()

    def close(self):
        self._process.kill()
        self._reader.join()
        with suppress(BrokenPipeError):
            self._process.stdin.close()
        self._process.stdout.close()
        self._process.wait()
