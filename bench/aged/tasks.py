"""The tasks, in the order in which they run. Each checks its result, so that a failure cannot look cheap."""

from __future__ import annotations

import shutil
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

from bench.aged.data import BATCH_BYTES, SMALL_SEGMENT_BATCHES, START_MS, Sizes
from bench.aged.node import Node
from protocol.records.batch import iter_batches
from tests.support.metrics_page import scrape
from tests.support.tiering import EARLIEST, EARLIEST_LOCAL, LATEST
from tests.support.waiting import poll

CONSOLE_PAGES: Final = ("/", "/topics", "/topics/history", "/topics/small", "/topics/history/partitions", "/groups")
START: Final = "start"


class Cost(NamedTuple):
    seconds: float
    cpu_s: float
    read_mb: float
    memory_mb: float


class Tasks:
    def __init__(self, node: Node, sizes: Sizes, report: Callable[[str, Cost], None]) -> None:
        self._node = node
        self._sizes = sizes
        self._report = report
        self._sample_bytes = sizes.segment_bytes
        """Tasks that read everything are measured for this much of `history`, at any size."""
        self._small_end = sizes.small_segments * SMALL_SEGMENT_BATCHES

    def run(self) -> None:
        self._start_and_recover()
        self._replay_and_look_up()
        self._observe()
        self._compact()
        self._add_replica()
        self._tier()
        self._scrub_and_expire()
        self._back_up_the_rest()

    @contextmanager
    def _measure(self, name: str, *others: Node) -> Iterator[None]:
        nodes = (self._node, *others)
        began_s, before = time.monotonic(), [each.usage() for each in nodes]
        yield
        seconds, after = time.monotonic() - began_s, [each.usage() for each in nodes]
        cpu_s = sum(each.cpu_s for each in after) - sum(each.cpu_s for each in before)
        read_bytes = sum(each.read_bytes for each in after) - sum(each.read_bytes for each in before)
        self._report(name, Cost(seconds, cpu_s, read_bytes / 1e6, self._node.memory_mb()))

    def _wait(self, condition: Callable[[], object], pause_s: float = 0.1) -> None:
        def check() -> object:
            self._node.check_running()
            return condition()

        poll(check, bool, deadline_s=self._node.deadline_s, pause_s=pause_s)

    def _start(self) -> None:
        node, sizes = self._node.start(), self._sizes
        self._wait(lambda: node.list_offsets("history", sizes.partitions, LATEST) == {sizes.history_batches}, 0.01)

    @contextmanager
    def _restart_with_backup(self) -> Iterator[Path]:
        """Ends with a kill."""
        node, folder = self._node, self._node.directory / "backup"
        folder.mkdir()
        node.stop()
        node.properties |= {"barnabas.backup.url": f"file://{folder}", "barnabas.backup.interval.ms": "200"}
        self._start()
        yield folder
        node.kill()
        del node.properties["barnabas.backup.url"]
        poll(lambda: _remove(folder), bool)

    def _start_and_recover(self) -> None:
        with self._measure(START):
            self._start()
        with self._restart_with_backup() as folder, self._measure("backup, sampled"):
            self._wait(lambda: _size_of(folder, "**/*") >= self._sample_bytes)
        with self._measure("recovery after a kill"):
            self._start()

    def _replay(self, topic: str, partitions: int, end_offset: int) -> int:
        """Reads each partition up to the offset, as librdkafka does. Returns the number of aborted transactions."""
        positions, aborted = dict.fromkeys(range(partitions), 0), set()
        options = {"max_wait_ms": 500, "min_bytes": 1, "max_bytes": 8 << 20, "isolation_level": 1}
        limit = max(self._sizes.segment_bytes // 1000, 1 << 16)
        with self._node.connect() as client:
            while positions:
                asked = [
                    {"partition": key, "fetch_offset": at, "partition_max_bytes": limit}
                    for key, at in positions.items()
                ]
                response = client.quietly("Fetch", 12, topics=[{"topic": topic, "partitions": asked}], **options)
                for each in response["responses"][0]["partitions"]:
                    assert not each["error_code"], each
                    if records := each["records"]:
                        offset = positions.pop(each["partition_index"])
                        assert int.from_bytes(records[:8]) == offset
                        if each["aborted_transactions"]:
                            aborted |= {one["producer_id"] for one in each["aborted_transactions"]}
                            offset += sum(1 for _ in iter_batches(records, partial_tail=True))
                        else:
                            offset += len(records) // BATCH_BYTES
                        if offset < end_offset:
                            positions[each["partition_index"]] = offset
        return len(aborted)

    def _replay_and_look_up(self) -> None:
        node, sizes = self._node, self._sizes
        with self._measure("replay of all partitions, sampled"):
            self._replay("history", sizes.partitions, self._sample_bytes // sizes.partitions // BATCH_BYTES)
        with self._measure("replay of the small segments"):
            self._replay("small", 1, self._small_end)
        with self._measure("replay of the aborted transactions"):
            assert self._replay("transactions", 1, 2 * sizes.producers) == sizes.producers
        with self._measure("ten lookups by time in every partition"):
            for topic, count, end in (
                ("history", sizes.partitions, sizes.history_batches),
                ("small", 1, self._small_end),
            ):
                for offset in range(end // 20, end, end // 10):
                    assert node.list_offsets(topic, count, START_MS + offset) == {offset}

    def _observe(self) -> None:
        node = self._node
        with self._measure("ten scrapes"):
            for _ in range(10):
                assert b"history" in scrape(node.metrics_port)
        with self._measure("`doctor`"):
            done = node.commands.run("doctor")
            assert done.code in (0, 1) and not done.errors, done
        with self._measure("six pages of the console"):
            for page in CONSOLE_PAGES:
                with urllib.request.urlopen(f"http://127.0.0.1:{node.console_port}{page}", timeout=120) as response:
                    assert response.read()

    def _compact(self) -> None:
        node = self._node
        checkpoint = node.data / "cleaner-offset-checkpoint"
        before = _size_of(node.data, "table-0/*.log")
        with self._measure("compaction"):
            node.commands.text("topic alter table -c cleanup.policy=compact -c min.cleanable.dirty.ratio=0 -y")
            self._wait(
                lambda: checkpoint.exists() and f"table 0 {self._sizes.keys * 11 // 10}\n" in checkpoint.read_text()
            )
        assert _size_of(node.data, "table-0/*.log") < before

    def _add_replica(self) -> None:
        node = self._node
        follower = Node(node.directory / "follower", node.checkout, node)

        def assign(topic: str, replicas: list[int]) -> None:
            partitions = [{"partition_index": 0, "replicas": replicas}]
            node.ask("AlterPartitionReassignments", 0, topics=[{"name": topic, "partitions": partitions}])
            self._wait(lambda: sorted(describe(topic)) == replicas)

        def describe(topic: str) -> list[int]:
            return list(node.ask("Metadata", 9, topics=[{"name": topic}])["topics"][0]["partitions"][0]["isr_nodes"])

        with ExitStack() as stack:
            stack.callback(shutil.rmtree, follower.directory)
            stack.callback(follower.stop)
            follower.start()
            for topic, name in (
                ("history", "one full partition"),
                ("small", "the small segments"),
                ("transactions", "the aborted transactions"),
            ):
                with self._measure(f"new replica of {name}, both nodes", follower):
                    assign(topic, [1, 2])
                assert _size_of(follower.data, f"{topic}-0/*.log") == _size_of(node.data, f"{topic}-0/*.log")
                assign(topic, [1])
        node.ask("UnregisterBroker", 0, broker_id=2)

    def _tier(self) -> None:
        node, count, end_offset = self._node, self._sizes.tiered_partitions, self._sizes.archive_batches
        with self._measure("upload to tiered storage"):
            node.commands.text("topic alter archive -c remote.storage.enable=true -c local.retention.ms=1")
            self._wait(lambda: node.list_offsets("archive", count, EARLIEST_LOCAL) == {end_offset})
        with self._measure("tiered reads of a third"):
            self._replay("archive", count, end_offset // 3)

    def _expire(self, topic: str, partitions: int, end_offset: int) -> None:
        self._node.commands.text(f"topic alter {topic} -c retention.ms=1000 -y")
        self._wait(lambda: self._node.list_offsets(topic, partitions, EARLIEST) == {end_offset})

    def _scrub_and_expire(self) -> None:
        node = self._node
        with self._measure("scrub, sampled"):
            enough = node.usage().read_bytes + self._sample_bytes
            rate = f"barnabas.scrub.max.bytes.per.second={self._sample_bytes}"
            node.commands.text(f"config set cluster barnabas.scrub.interval.ms=1 {rate}")
            self._wait(lambda: node.usage().read_bytes >= enough)
            node.commands.text("config set cluster barnabas.scrub.interval.ms=-1")
        with self._measure("retention of the full segments"):
            self._expire("history", self._sizes.partitions, self._sizes.history_batches)
        with self._measure("scrub of all that is left"):
            (row,) = node.commands.rows("cluster scrub --json")
            assert row["read_bytes"] > self._small_end * BATCH_BYTES and not row["repairs"], row

    def _back_up_the_rest(self) -> None:
        node = self._node
        with self._restart_with_backup():
            with self._measure("backup of all that is left"):
                self._wait(lambda: node.commands.run("backup status").code == 0, 0.5)
            with self._measure("retention of the small segments"):
                self._expire("small", 1, self._small_end)


def _size_of(folder: Path, pattern: str) -> int:
    size = 0
    for path in folder.glob(pattern):
        with suppress(FileNotFoundError):
            size += path.stat().st_size
    return size


def _remove(folder: Path) -> bool:
    """The I/O process of a killed node may still be writing to it."""
    shutil.rmtree(folder, ignore_errors=True)
    return not folder.exists()
