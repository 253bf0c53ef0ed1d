"""Measures a row of the stall benchmark on three hosts from `barnabas init`, with the settings of `barnabas client`.

Each repeat gets a new cluster, because a node that was impaired does not lead for some minutes. For Apache Kafka, the
nodes are stopped after the setup, and it starts on their files.
"""

from __future__ import annotations

import json
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from bench.stall_clients import JavaClient, LibrdkafkaClient, StallClient, count_records, measure_stalls, until
from bench.stall_results import Repeat, build_repeat
from bench.stall_rows import LASTING_S, HostRow
from client.client import Client
from client.cluster import describe_quorum
from client.elections import elect_leaders, find_led_by_others
from client.topics import NewTopic, all_topics, create_topic
from commands.setup.cluster_key import read_key
from commands.setup.members import connect_with_key
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tests.features.setup.network_hosts import NetworkHost, network_hosts
from tests.support.host_faults import REPLICATION_PORT, hang_device
from tests.support.kafka_peer import kafka_libs
from tests.support.launcher import ServerProcess, is_listening

APPLICATION = "stalls"
INTERVAL_S = 0.2
"""These stalls last for seconds. More synced writes would only take CPU time from the other clusters."""


class KafkaOnHost(ServerProcess):
    def __init__(self, host: NetworkHost, jvm: Sequence[str]) -> None:
        super().__init__(host.folder, "kafka.log")
        self._host = host
        self._jvm = jvm

    def command(self) -> list[str]:
        return [*self._host.prefix, "java", *self._jvm, "-cp", f"{kafka_libs()}/*", "kafka.Kafka", str(self._host.file)]

    def is_ready(self) -> bool:
        return is_listening(self._host.address, REPLICATION_PORT)


def measure_on_hosts(row: HostRow, server: str, directory: Path, jvm: Sequence[str]) -> Repeat:
    with ExitStack() as stack:
        hosts = stack.enter_context(network_hosts(directory, has_own_devices=row.fault is hang_device))
        set_up_hosts(hosts, APPLICATION)
        if server == "kafka":
            _switch_to_kafka(hosts, jvm, stack)
        addresses = [f"{each.address}:{REPLICATION_PORT}" for each in hosts]
        admin = stack.enter_context(connect_with_key(read_key(hosts[0].key), addresses))
        until(lambda: is_in_sync(admin), "all nodes are alive")
        leader = row.leads([each.id for each in hosts], describe_quorum(admin, of_controllers=False)[0].leader_id)

        files = directory / APPLICATION
        producer = json.loads((files / "confluent-kafka-producer.json").read_text())
        consumer = json.loads((files / "confluent-kafka-consumer.json").read_text())
        bootstrap = consumer["bootstrap.servers"]
        java = JavaClient(directory, files / "java.properties")
        stack.callback(java.close)
        clients: list[StallClient] = [java, LibrdkafkaClient(producer, consumer)]
        topics = [_create_topic(admin, each.name, leader) for each in clients]
        for client, topic in zip(clients, topics, strict=True):
            client.begin(bootstrap, topic, INTERVAL_S)

        def strike() -> None:
            with row.fault(hosts[leader - 1].victim):
                time.sleep(LASTING_S)

        stalls = measure_stalls(clients, strike)
        until(lambda: is_in_sync(admin), "all replicas are in sync again")
        reader = {**consumer, "group.id": f"{APPLICATION}.count"}
        counts = [
            count_records(bootstrap, topic, each.end(), reader) for each, topic in zip(clients, topics, strict=True)
        ]
        return build_repeat(stalls, counts)


def set_up_hosts(hosts: Sequence[NetworkHost], application: str) -> None:
    first, *others = hosts
    first.init()
    for each in others:
        each.join(each.id, first)
    first.run("cluster", "grow")
    first.run("client", application)


def _switch_to_kafka(hosts: Sequence[NetworkHost], jvm: Sequence[str], stack: ExitStack) -> None:
    for host in hosts:
        host.run("service", "stop")
    start_kafka(hosts, jvm, stack)


def start_kafka(hosts: Sequence[NetworkHost], jvm: Sequence[str], stack: ExitStack) -> None:
    """Starts Apache Kafka on the files of stopped nodes. It runs until `stack` is closed."""
    processes = [KafkaOnHost(each, jvm) for each in hosts]
    for host, process in zip(hosts, processes, strict=True):
        host.victim = host.victim._replace(kill=process.kill, start=process.start)
        stack.callback(process.kill)
        process.spawn()
    for process in processes:
        process.await_ready()


def is_in_sync(admin: Client) -> bool:
    partitions = [each for topic in all_topics(admin) for each in topic.partitions]
    is_complete = len(admin.retry(admin.fresh_view).nodes) == 3
    return is_complete and all(len(each.isr) == len(each.replicas) for each in partitions)


def _create_topic(admin: Client, client_name: str, leader: int) -> str:
    """The consumer's group has the topic's name. That is chosen so that the fault strikes its coordinator too."""
    names = [f"{APPLICATION}.{client_name}-{number}" for number in range(100)]

    def find_names() -> list[str]:
        if displaced := find_led_by_others(admin, [each.name for each in all_topics(admin)]):
            elect_leaders(admin, displaced)
        response = admin.ask(FindCoordinatorRequest(coordinator_keys=names), FindCoordinatorResponse)
        return [each.key for each in response.coordinators if each.node_id == leader]

    name = until(find_names, f"node {leader} coordinates a group")[0]
    create_topic(admin, NewTopic(name, assignment=[[leader, *({1, 2, 3} - {leader})]]))
    return name
