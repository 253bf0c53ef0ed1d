"""A process with one library's producer and group consumer, and two topics of its own.

Its arguments are the bootstrap servers, the group and the topics. For each input line `TOPIC VALUE` it sends a record,
and later prints `acknowledged VALUE` or `rejected VALUE`. Its consumer prints `read VALUE`, and `ended consumer` if the
library gives up. It logs to standard error, and exits at the end of its input.
"""

import subprocess
from contextlib import suppress
from threading import Lock, Thread

PENDING_MAX = 3
"""For each topic. So a slow machine gets less load, instead of a growing backlog."""


class Application:
    def __init__(self, library):
        self.library = library
        self.name = library.name
        self.main_topic, self.second_topic = self.topics = f"{self.name}-main", f"{self.name}-second"
        self.sent = {topic: [] for topic in self.topics}
        self.acknowledged, self.rejected, self.read, self.ended = set(), set(), set(), set()
        self._written_topics = self.topics
        self._lock = Lock()
        self._command = library.command()

    def start(self, bootstrap, directory):
        self.log_file = directory / f"{self.name}.log"
        with self.log_file.open("w") as log:
            line = [*self._command, bootstrap, self.name, *self.topics]
            self.process = subprocess.Popen(
                line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, start_new_session=True
            )
        self._reader = Thread(target=self._read_output)
        self._reader.start()

    def _read_output(self):
        sets = {
            b"acknowledged": self.acknowledged,
            b"rejected": self.rejected,
            b"read": self.read,
            b"ended": self.ended,
        }
        for line in self.process.stdout:
            kind, value = line.split()
            sets[kind].add(value.decode())
        self.ended |= {"producer", "consumer"}

    def write_only_to(self, *topics):
        with self._lock:
            self._written_topics = topics

    def send(self):
        with self._lock, suppress(BrokenPipeError):
            for topic in self._written_topics:
                if self.count_pending(topic) < PENDING_MAX:
                    value = f"{topic}-{len(self.sent[topic])}"
                    self.sent[topic].append(value)
                    self.process.stdin.write(f"{topic} {value}\n".encode())
            self.process.stdin.flush()

    def count_pending(self, topic):
        return sum(value not in self.acknowledged and value not in self.rejected for value in self.sent[topic])

    def kill(self):
        self.process.kill()
        self._reader.join()
        with suppress(BrokenPipeError):
            self.process.stdin.close()
        self.process.stdout.close()
        self.process.wait()
