"""Lets the libraries read logs through a proxy, and compares what they get with the logs' files.

Each library has a program (`../programs/`, named "reader"). Its arguments are the bootstrap server, and for each
consumer `NAME,ISOLATION,FETCH_BYTES,TOPIC=OFFSET,...`. The name is also the client id. It prints
`read NAME TOPIC OFFSET KEY:VALUE` with the last two in hexadecimal, and `ended NAME` if the library gives up. It exits
at the end of its input.
"""

import subprocess
import time
from collections import defaultdict
from contextlib import ExitStack, closing, contextmanager
from threading import Thread
from typing import NamedTuple

from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.faults.client_events.aged.fetch_counts import REPEATS_MAX, FetchCounts
from tests.faults.client_events.libraries import LIBRARIES
from tests.support.cluster import ClusterNode
from tests.support.node_proxies import NodeProxies
from tests.support.waiting import Deadline
from tests.support.wire import ask

USUAL_FETCH_BYTES = 1 << 20
COMMIT_MARKER = "00000001:000000000000"


class Consumer(NamedTuple):
    library: str
    name: str
    isolation: str
    fetch_bytes: int
    starts: dict[str, int]
    """The first offset to read, by topic."""

    @property
    def argument(self):
        starts = (f"{topic}={offset}" for topic, offset in self.starts.items())
        return ",".join([self.name, self.isolation, str(self.fetch_bytes), *starts])

    def expect(self, log):
        """kafka-go knows nothing of transactions: it delivers aborted records and markers."""
        is_raw = self.library == "kafka-go"
        with_aborted = is_raw or self.isolation == "read_uncommitted"
        records = log.read(self.starts[log.topic], with_aborted=with_aborted, with_markers=is_raw)
        return [(offset, f"{(key or b'').hex()}:{(value or b'').hex()}") for offset, (key, value) in records.items()]


class Problem(NamedTuple):
    consumer: Consumer
    topic: str
    text: str


class _Program:
    def __init__(self, command, bootstrap, consumers, log_file):
        self.read = defaultdict(list)
        self.ended = set()
        self._names = {each.name for each in consumers}
        line = [*command, bootstrap, *(each.argument for each in consumers)]
        with log_file.open("w") as log:
            self._process = subprocess.Popen(
                line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True, start_new_session=True
            )
        self._reader = Thread(target=self._read_output)
        self._reader.start()

    def _read_output(self):
        for kind, name, *words in map(str.split, self._process.stdout):
            if kind == "ended":
                self.ended.add(name)
            else:
                topic, offset, content = words
                self.read[name, topic].append((int(offset), content))
        self.ended |= self._names

    def close(self):
        self._process.kill()
        self._reader.join()
        self._process.stdin.close()
        self._process.stdout.close()
        self._process.wait()


class ProxiedNode(NamedTuple):
    node: ClusterNode
    bootstrap: str
    counts: FetchCounts


@contextmanager
def running_behind_proxy(node):
    counts = FetchCounts()
    with closing(NodeProxies(counts.new_observer)) as proxies:
        proxy = proxies.proxy(node.port)
        proxy.open()
        node.extra["advertised.listeners"] = f"PLAINTEXT://127.0.0.1:{proxy.port}"
        node.write_properties()
        try:
            node.start()
            topics = ask(node.bootstrap, MetadataRequest(topics=None), 12, MetadataResponse).topics
            counts.topic_names |= {each.topic_id: each.name for each in topics}
            yield ProxiedNode(node, f"127.0.0.1:{proxy.port}", counts)
        finally:
            node.kill()
            proxy.shut()


def read_logs(proxied, logs, consumers):
    """Runs the consumers until each is idle or has failed, and returns their problems."""
    by_topic = {each.topic: each for each in logs}
    libraries = [each for each in LIBRARIES if each.name in {consumer.library for consumer in consumers}]
    commands = {each.name: each.command("reader") for each in libraries}
    expected = {(each.name, topic): each.expect(by_topic[topic]) for each in consumers for topic in each.starts}
    problems = []
    with ExitStack() as stack:
        programs = {}
        for library, command in commands.items():
            own = [each for each in consumers if each.library == library]
            program = _Program(command, proxied.bootstrap, own, proxied.node.directory / f"{library}.log")
            programs[library] = stack.enter_context(closing(program))
        deadline = Deadline()
        while programs:
            time.sleep(0.2)
            for library, program in list(programs.items()):
                readings = [
                    _Reading(each, by_topic[topic], expected[each.name, topic], program, proxied.counts)
                    for each in consumers
                    if each.library == library
                    for topic in each.starts
                ]
                if deadline.has_passed or _are_finished(readings):
                    problems += _list_problems(readings)
                    programs.pop(library).close()
    return problems


class _Reading:
    """The state of one consumer in one log."""

    def __init__(self, consumer, log, expected, program, counts):
        self.consumer, self.log = consumer, log
        fetches = counts.by_consumer[consumer.name, log.topic]
        self.is_idle, self.offset, self.stuck_offset = fetches.is_idle, fetches.offset, fetches.stuck_offset
        self.has_ended = consumer.name in program.ended
        self.expected, self.read = expected, program.read[consumer.name, log.topic].copy()
        last_offset = log.end_offset - 1
        if consumer.library == "kafka-go" and self.read[-1:] == [(last_offset, COMMIT_MARKER)]:
            # The node sends this marker for a last offset that has no record.
            self.expected = expected if expected and expected[-1][0] == last_offset else [*expected, self.read[-1]]
        self.is_complete = self.read == self.expected and self.offset == log.end_offset
        self.has_failed = (
            self.has_ended or self.stuck_offset is not None or self.read != self.expected[: len(self.read)]
        )

    def describe_problem(self):
        texts = ["the consumer has ended"] if self.has_ended else []
        if self.stuck_offset is not None:
            texts.append(f"it has fetched offset {self.stuck_offset} more than {REPEATS_MAX} times")
        elif self.offset != self.log.end_offset:
            texts.append(f"it stays at offset {self.offset}, and the log ends at {self.log.end_offset}")
        if self.read != self.expected:
            same = next((n for n, (a, b) in enumerate(zip(self.read, self.expected, strict=False)) if a != b), None)
            same = min(len(self.read), len(self.expected)) if same is None else same
            got, wanted = ([offset for offset, _ in each[same : same + 8]] for each in (self.read, self.expected))
            texts.append(f"after {same} correct records it got the offsets {got} instead of {wanted}")
        return "; ".join(texts)


def _are_finished(readings):
    """A consumer that is stuck in one log does not become idle in its other logs."""
    has_failures = any(each.has_failed for each in readings)
    return all(each.has_failed or (each.is_complete and (each.is_idle or has_failures)) for each in readings)


def _list_problems(readings):
    problems = [Problem(each.consumer, each.log.topic, text) for each in readings if (text := each.describe_problem())]
    return problems or [
        Problem(each.consumer, each.log.topic, "it does not become idle") for each in readings if not each.is_idle
    ]
