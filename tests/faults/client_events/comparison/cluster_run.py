"""Runs several cells at the same time on one cluster of a build.

Node 1 is the controller and the coordinator, and leads the topics of the cells without an event. Node 2 leads the
others. They get a new replica on node 3, and then node 2 hangs, once for all of them.
"""

import re
import shutil
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from threading import Barrier, BrokenBarrierError, Event, Lock, Thread

from bench.distance.sites import apart, use_usual_tcp
from client.addresses import parse_addresses
from client.client import Client
from client.configs import TOPIC, Resource, alter_configs
from client.reassignments import reassign
from client.settings import Settings
from client.topics import NewTopic, create_topic
from protocol.ids import TopicPartition
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tests.faults.client_events.comparison.backlog import RECORD_BYTES, Backlog
from tests.faults.client_events.comparison.cells import LINKS
from tests.faults.client_events.comparison.outcomes import count_problems, list_visible, measure_polls
from tests.faults.client_events.comparison.workload import PARTITIONS, PAUSES, REFRESH_S, SPLIT_BATCH_BYTES, Workload
from tests.faults.client_events.logs import DEADLINE_S, Logs
from tests.support.cluster import BROKER, CLUSTER_PROPERTIES, COMBINED, Cluster
from tests.support.metrics_page import scrape
from tests.support.netns import network
from tests.support.waiting import Deadline, wait_until
from tests.support.wire import ask

METRICS_PORT = 9404
SETTINGS = {
    "auto.create.topics.enable": "false",
    "broker.heartbeat.interval.ms": "500",
    "broker.session.timeout.ms": "5000",
    "log.cleaner.backoff.ms": "200",
    "log.cleaner.dedupe.buffer.size": str(8 << 20),
    "barnabas.disk.reserved.bytes": str(1 << 20),
    "metrics.port": str(METRICS_PORT),
    "transaction.state.log.min.isr": "1",
}
NODES = (1, 2, 3)
OTHER_TOPIC = "other"
"""On node 1. A producer that has a connection to that node asks it for metadata, instead of the node that hangs."""
STALL_S = 60
"""A client stalls if it makes no progress for this long, which exceeds its pauses and several of its timeouts."""
STEP_S = 0.5
WRITING_STEPS = 6
AFTER_ELECTION_S = 2 * REFRESH_S + 1
"""The old leader hangs for this much longer, so that producers write to the new one meanwhile."""
_COUNTER = re.compile(r'^\w+_(bytesout|totalfetchrequests)_total\{topic="([^"]+)"\} (\S+)$', re.MULTILINE)


def run_cells(cells, checkout, directory):
    """Returns the outcome of each cell on nodes that run the code in `checkout`. Only the logs stay in `directory`."""
    with ExitStack() as stack:
        run = ClusterRun(cells, checkout, directory, stack)
        with ThreadPoolExecutor(len(cells)) as threads:
            futures = {each: threads.submit(run.run_cell, each) for each in cells}
            run.fail_over()
        for future in futures.values():  # The first failure is the cause of the others.
            if not isinstance(future.exception(), BrokenBarrierError):
                future.result()
        return {cell: future.result() for cell, future in futures.items()}


class ClusterRun:
    def __init__(self, cells, checkout, directory, stack):
        """Starts the hosts, the links and the nodes, and moves this thread to the local clients' host."""
        self._directory = directory
        # Cells on a link without a limit share a host. A slow link belongs to one cell.
        sites = {
            each: (each.link, each.name if LINKS[each.link].mbit else "") for each in cells if each.link != "local"
        }
        hosts = {site: host for host, site in enumerate(dict.fromkeys(sites.values()), len(NODES) + 1)}
        self._hosts = {each: hosts[sites[each]] if each in sites else 0 for each in cells}
        self._network = stack.enter_context(network(len(NODES) + len(hosts)))
        use_usual_tcp(self._network)
        for (link, _), host in hosts.items():
            stack.enter_context(apart(self._network, host, NODES, *LINKS[link]))
        stack.enter_context(self._network.inside())
        self._failing = [each for each in cells if each.event == "failover"]
        self._start_nodes([COMBINED, BROKER, BROKER] if self._failing else [COMBINED], checkout, stack)
        self._logs = Logs(self._cluster)
        self._has_failed_over, stopped = Event(), Event()
        self._before_failover = Barrier(len(self._failing) + 1, action=self._hang_leader)
        self._sampled_nodes, self._sampling = list(self._nodes.values())[:2], Lock()
        self._counters = []
        """Samples of the bytes and the fetches that the leaders have served, by topic."""
        sampler = Thread(target=self._sample_until, args=[stopped])
        sampler.start()
        stack.callback(sampler.join)
        stack.callback(stopped.set)

    def _start_nodes(self, roles, checkout, stack):
        self._cluster = Cluster(self._directory, roles, CLUSTER_PROPERTIES | SETTINGS, network=self._network)
        self._nodes = self._cluster.nodes
        for node in self._nodes.values():
            node.checkout, node.storage_tool, node.poll_s = checkout, (sys.executable, "-m", "barnabas"), 0.1
            stack.callback(shutil.rmtree, node.data, ignore_errors=True)
        stack.callback(self._cluster.kill)
        self._cluster.start()
        with self._connect() as client:
            for name in ("__consumer_offsets", "__transaction_state", OTHER_TOPIC):
                create_topic(client, NewTopic(name, assignment=[[1]] * 3))
        request = FindCoordinatorRequest(key="any")
        wait_until(lambda: not ask(self._nodes[1].bootstrap, request, 3, FindCoordinatorResponse).error_code)

    def _connect(self):
        return Client(parse_addresses(self._nodes[1].bootstrap), Settings(api_timeout_s=DEADLINE_S))

    # ---- a cell's thread

    def run_cell(self, cell):
        prefix, log_file = self._network.run_in(self._hosts[cell]), self._directory / f"{cell.name}.log"
        try:
            with closing(Workload(cell, prefix, self._nodes[1].bootstrap, log_file)) as workload:
                return self._run_workload(cell, workload)
        except BaseException:
            self._before_failover.abort()  # The other cells would wait for this one.
            raise

    def _run_workload(self, cell, workload):
        self._prepare_topic(cell, workload)
        logs = self._read_logs(cell)
        backlog = [key for log in logs for key in list_visible(cell, log)]
        backlog_bytes = RECORD_BYTES * sum(key.startswith(("backlog", "aborted")) for log in logs for key in log)
        first_sample = self._take_sample()

        workload.start_consumer()
        has_read = self._await_read(workload, backlog, is_writing=cell.producer == "steady")
        requests = self._count_requests(cell, first_sample, backlog_bytes) if has_read else (None, None)
        records_per_poll = measure_polls(workload.polls, backlog, PAUSES.get(cell.consumer, (0, 0))[0])

        if cell.event == "failover":
            self._add_replica(cell)  # Only now, because the metric also counts a follower's requests.
            self._before_failover.wait()
        self._write(cell, workload)
        if cell.event == "failover":
            wait_until(self._has_failed_over.is_set, "the failover has ended")
        self._await_progress(workload, lambda: len(workload.pending))
        logs = self._read_logs(cell)
        if has_read:
            self._await_read(workload, [key for log in logs for key in list_visible(cell, log)])
        outcome = count_problems(cell, workload, logs)
        outcome = outcome._replace(records_per_poll=records_per_poll, backlog_records=len(backlog))
        return outcome._replace(requests_min=requests[0], requests_max=requests[1])

    def _prepare_topic(self, cell, workload):
        backlog = Backlog(cell, self._nodes[2 if cell.event == "failover" else 1], self._nodes[1])
        with self._connect() as client:
            backlog.create(client)
            if cell.producer == "split":
                alter_configs(client, Resource(TOPIC, cell.name), {"max.message.bytes": str(SPLIT_BATCH_BYTES // 2)})
        wait_until(lambda: workload.is_ready or workload.has_ended, f"the program of {cell.name} has started")
        workload.send_to(OTHER_TOPIC, "first")
        if cell.producer != "split":  # Its first batch is to be the one that is too large.
            workload.send()
        wait_until(lambda: "first" in workload.acknowledged and not workload.pending, f"{cell.name} can write")
        if cell.topic == "compacted":
            backlog.compact()

    def _add_replica(self, cell):
        def is_in_sync():
            described = self._logs.describe()
            return all(len(described[each].isr_nodes) == 2 for each in _list_partitions(cell))

        with self._connect() as client:
            assert not reassign(client, dict.fromkeys(_list_partitions(cell), (2, 3)))
        wait_until(is_in_sync, f"{cell.name} has a new replica")

    def _write(self, cell, workload):
        """Writes as the cell's producer does, for a few steps or until the failover has ended."""
        step = 0
        while step < WRITING_STEPS or (cell.event == "failover" and not self._has_failed_over.is_set()):
            if cell.producer == "split" and step == 0:
                workload.send(SPLIT_BATCH_BYTES // 1000, padding=1000)
            elif cell.producer != "bursts":
                workload.send()
            elif step % 4 == 0:
                workload.send(100)
            time.sleep(STEP_S)
            step += 1

    def _await_read(self, workload, keys, *, is_writing=False):
        def count_unread():
            if is_writing and len(workload.pending) < 3:
                workload.send()
            return len(set(keys).difference(workload.read))

        return self._await_progress(workload, count_unread)

    def _await_progress(self, workload, count_left):
        """Waits until nothing is left. Returns False if the count stops falling, or the application has ended."""
        least, deadline = None, Deadline(STALL_S)
        while left := count_left():
            if least is None or left < least:
                least, deadline = left, Deadline(STALL_S)
            if deadline.has_passed or workload.has_ended:
                return False
            time.sleep(STEP_S)
        return True

    def _read_logs(self, cell):
        """Returns the keys of each partition. A value that begins with a zero byte is a transaction's marker."""
        found = self._logs.read(_list_partitions(cell))
        values = (found[each].values() for each in _list_partitions(cell))
        return [[value.rstrip() for value in log if value[0] != "\0"] for log in values]

    def _take_sample(self):
        """Waits for a sample that was begun after this call, and returns its number."""
        number = len(self._counters) + 1
        wait_until(lambda: len(self._counters) > number, "the metrics are read")
        return number

    def _count_requests(self, cell, first_sample, backlog_bytes):
        """Returns the requests at the samples before and after the backlog's last byte. Later ones only wait."""
        last_sample = self._take_sample()
        samples = [
            (each.get(("bytesout", cell.name), 0), each.get(("totalfetchrequests", cell.name), 0))
            for each in self._counters[first_sample : last_sample + 1]
        ]
        first_bytes, first_fetches = samples[0]
        after = min(sum(size - first_bytes < backlog_bytes for size, _ in samples), len(samples) - 1)
        # The metric counts each partition of a request.
        return tuple((fetches - first_fetches) / PARTITIONS for _, fetches in samples[after - 1 : after + 1])

    # ---- the other threads

    def fail_over(self):
        """Waits until the cells with this event have read their backlogs, and has node 3 replace their leader."""

        def is_replaced():
            described = self._logs.describe()
            return all(described[each].leader_id == 3 for cell in self._failing for each in _list_partitions(cell))

        if not self._failing:
            return
        try:
            self._before_failover.wait()
            wait_until(is_replaced, "node 3 leads")
            time.sleep(AFTER_ELECTION_S)
        except BrokenBarrierError:
            pass  # A cell has failed, and reports why.
        finally:
            self._nodes[2].send(signal.SIGCONT)
            self._has_failed_over.set()

    def _hang_leader(self):
        with self._sampling:
            self._sampled_nodes = [self._nodes[1]]
        self._nodes[2].send(signal.SIGSTOP)

    def _sample_until(self, stopped):
        while not stopped.wait(STEP_S):
            counters = {}
            with self._sampling:
                for node in self._sampled_nodes:
                    with self._network.inside(node.id):
                        page = scrape(METRICS_PORT).decode()
                    counters |= {(name, topic): float(value) for name, topic, value in _COUNTER.findall(page)}
            self._counters.append(counters)


def _list_partitions(cell):
    return [TopicPartition(cell.name, each) for each in range(PARTITIONS)]
