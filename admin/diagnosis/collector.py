"""Collects a snapshot from a cluster, without changing or evaluating anything.

A snapshot has independent parts, such as the log directories and the groups. An error, an unsupported API or a timeout
is recorded under the part's name, and the other parts are still collected. Likewise, an error on one broker does not
affect the results from other brokers (`broker_clients.py`). Unreachable brokers are skipped.

The number of round trips does not grow with the number of partitions. The work spent on individual transactions and
groups has a limit.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from itertools import batched
from typing import Final

import msgspec

from admin.backup_status import STATUS_KEYS
from admin.dead_letters.topics import check_topic, topics_of_groups
from admin.diagnosis.access_checker import AccessChecker, ask_access
from admin.diagnosis.broker_clients import BrokerClients, led_partitions, reachable
from admin.diagnosis.broker_reports import ask_progress, ask_statuses, read_statuses
from admin.diagnosis.connect_tasks import collect_failed_tasks
from admin.diagnosis.end_offsets import EndOffsetReader, StableTopics
from admin.diagnosis.findings.addresses import has_wrong_advertised_address
from admin.diagnosis.findings.disk_space import find_local_retention, list_large_topics
from admin.diagnosis.findings.node_settings import CHECKED_KEYS
from admin.diagnosis.findings.tiering import is_store_missing_everywhere
from admin.diagnosis.listeners import collect_listeners
from admin.diagnosis.local_processes import descriptors_by_port
from admin.diagnosis.log_dirs import collect_log_dirs
from admin.diagnosis.metadata import brokers_of, topics_of
from admin.diagnosis.node_pages import NodePage, is_local_host, node_page, own_page
from admin.diagnosis.open_access import collect_open_access
from admin.diagnosis.open_transactions import collect_open_transactions
from admin.diagnosis.probes import AT_ONCE, probe_all
from admin.diagnosis.read_bytes import collect_read_bytes
from admin.diagnosis.setups import SETUP_KEYS
from admin.diagnosis.shared_machines import collect_shared_machines
from admin.diagnosis.snapshot import (
    Broker,
    Clock,
    Descriptors,
    Outcome,
    Probe,
    Quorum,
    Snapshot,
    Uncleanable,
    UnusableLog,
    Voter,
)
from admin.diagnosis.topic_durability import collect_topic_durability, read_expiry
from admin.diagnosis.unstable_groups import collect_unstable_groups
from admin.protection import list_protected
from client.addresses import Address
from client.batching import Call
from client.broker_hosts import read_inter_broker_host
from client.client import Client
from client.cluster import describe_brokers, describe_quorum, observers_of
from client.configs import BROKER, DEFAULT, TOPIC, Resource, describe_configs
from client.errors import ClientError, RefusedError, UnreachableError, UnsupportedApiError
from client.groups import SHARE
from client.offsets import offsets_from
from client.partial_reader import PartialReader
from client.settings import Settings
from client.tiered_storage import tiered_partitions_of
from client.topics import ask_metadata, describe_topics
from common.times import now_ms
from config.dead_letters import is_named_for_dead_letters
from config.durability_keys import ACCEPTED_TOPICS, MIN_REPLICAS
from config.single_node import CLUSTER_ID_KEY
from protocol.constants import MAX_TIMESTAMP
from protocol.errors import ErrorCode
from protocol.extensions.backup_status import SHARED_DISK_KEY
from protocol.extensions.forecast_status import CertificateExpiry
from protocol.extensions.gateway_status import GATEWAY_ERROR_KEY
from protocol.extensions.node_status import CONTROLLERS
from protocol.extensions.tiering_status import STORE_ERROR_KEY
from protocol.extensions.voter_conditions import is_certificate_expired, is_certificate_expiring, is_metadata_disk_full
from protocol.internal_topics import COORDINATOR_TOPICS, INTERNAL_TOPICS, REMOTE_LOG_METADATA_TOPIC
from protocol.messages.describe_quorum import DescribeQuorumResponse

RETRY_TIMEOUT_S: Final = 5.0
"""How long one part of the snapshot is retried after a retriable error."""
CONFIGS: Final = frozenset(
    {
        "offsets.topic.replication.factor",
        "transaction.state.log.replication.factor",
        "transaction.state.log.min.isr",
        "share.coordinator.state.topic.replication.factor",
        "share.coordinator.state.topic.min.isr",
        "default.replication.factor",
        "min.insync.replicas",
        "auto.leader.rebalance.enable",
        "process.roles",
        "metrics.port",
        "metrics.host",
        STORE_ERROR_KEY,
        GATEWAY_ERROR_KEY,
        "barnabas.backup.interval.ms",
        "barnabas.backup.url",
        *SETUP_KEYS,
        *STATUS_KEYS,
        SHARED_DISK_KEY,
        ACCEPTED_TOPICS,
        MIN_REPLICAS,
        *CHECKED_KEYS,
    }
)
MIN_ISR: Final = "min.insync.replicas"
TOPICS_LOOKED_UP_MAX: Final = 500


class SnapshotCollector:
    def __init__(
        self,
        bootstrap: Sequence[Address],
        settings: Settings,
        pages: Sequence[Address] = (),
        progress: Callable[[float], None] = lambda done: None,
        *,
        is_bootstrap_generated: bool = False,
        access: AccessChecker | None = None,
    ) -> None:
        """Prepares to collect a snapshot of the cluster.

        `pages` has the addresses at which nodes serve HTTP. `progress` is called with the number of completed steps,
        out of STEPS.

        `is_bootstrap_generated` says that the `bootstrap` addresses come from `barnabas init`. Such addresses may
        include machines that were replaced since. An address that does not respond is then not reported, as long as
        another one responds.
        """
        self._is_bootstrap_generated = is_bootstrap_generated
        self._bootstrap = bootstrap
        self._settings = settings._replace(
            request_timeout_s=min(settings.request_timeout_s, RETRY_TIMEOUT_S),
            api_timeout_s=min(settings.api_timeout_s, RETRY_TIMEOUT_S),
        )
        self._pages = pages
        self._access = access
        self._access_check: Call[None] | None = None
        self._progress = progress
        self.snapshot = Snapshot(taken_ms=now_ms(), security_protocol=settings.security.protocol)
        self.node_pages: list[NodePage] = []

    STEPS: Final = 23

    def run(self, *, reads_rebalances: bool = True, stable_topics: StableTopics | None = None) -> Snapshot:
        """Collects and returns the snapshot.

        If `reads_rebalances` is true, it also reads past rebalances from `__consumer_offsets`. That costs more than
        collecting everything else.

        A caller that collects snapshots repeatedly should pass the same `stable_topics` each time, starting with an
        empty dictionary. That saves offset lookups for topics that have not changed (`end_offsets.py`).
        """
        self._ends = EndOffsetReader(self.snapshot, {} if stable_topics is None else stable_topics)
        with BrokerClients(self.snapshot, self._settings) as clients:
            if self._reach_cluster(clients):
                self._ask_parts(clients, reads_rebalances)
                self._read_pages()
        return self.snapshot

    def _reach_cluster(self, clients: BrokerClients) -> bool:
        """Probes the cluster's addresses and loads its metadata. Returns whether further requests are possible."""
        snapshot = self.snapshot
        snapshot.own_certificates = [CertificateExpiry("", *each) for each in self._settings.security.find_expiries()]
        tried = probe_all(self._bootstrap, self._settings, clients.probed)
        snapshot.bootstrap = list(tried.values())
        snapshot.is_bootstrap_generated = self._is_bootstrap_generated
        answering = [address for address, each in tried.items() if each.outcome is Outcome.ANSWERS]
        if not answering:
            return False
        if self._is_bootstrap_generated:
            snapshot.bootstrap = [tried[each] for each in answering]
        try:
            metadata = clients.bootstrap(answering, lambda client: client.retry(lambda: ask_metadata(client)))
        except ClientError as error:
            snapshot.unknown["metadata"] = str(error)
            return False
        snapshot.cluster_id = metadata.cluster_id
        snapshot.brokers, snapshot.topics = brokers_of(metadata), topics_of(metadata)
        self._ends.topic_ids = {each.name or "": each.topic_id for each in metadata.topics}
        self._reach_brokers(clients, tried)
        if has_wrong_advertised_address(snapshot):
            collect_listeners(snapshot, answering[0], self._settings)
        if any(each.probe and each.probe.outcome is Outcome.OTHER_CLUSTER for each in snapshot.brokers):
            snapshot.unknown["the cluster's state"] = "requests would go to another cluster"
            return False
        return True

    def _ask_parts(self, clients: BrokerClients, reads_rebalances: bool) -> None:
        """Collects the parts of the cluster snapshot, one after another.

        Per-broker parts come first, so that cluster-wide requests go to a broker that has just responded.
        """
        snapshot = self.snapshot
        parts: dict[str, Callable[[str], object]] = {
            "fenced brokers": lambda _: clients.ask_any(self._ask_fenced),
            "features": lambda part: self._ask_features(clients, part),
            "broker settings": lambda part: clients.ask_each(part, self._ask_configs),
            "broker status": lambda part: self._ask_statuses(clients, part),
            "log directories": lambda part: collect_log_dirs(clients, snapshot, part),
            "logs": lambda part: self._ask_logs(clients, part),
            "tiered storage": lambda part: self._ask_tiering(clients, part),
            "quorum": lambda _: self._ask_quorum(clients),
            "settings of topics": lambda _: clients.ask_any(self._ask_topic_settings),
            "durability of topics": lambda _: clients.ask_any(partial(collect_topic_durability, snapshot=snapshot)),
            "machines of replicas": lambda _: clients.ask_any(partial(collect_shared_machines, snapshot=snapshot)),
            "partitions without a leader": lambda _: clients.ask_any(self._ask_eligible_leaders),
            "clocks": lambda part: self._ask_clocks(clients, part),
            "access of applications": lambda part: self._begin_access_check(clients, part),
            "transactions": lambda _: collect_open_transactions(clients, snapshot, self._ends),
            "groups": lambda _: collect_unstable_groups(clients, snapshot, reads_rebalances),
            "progress of groups": lambda part: self._ask_lags(clients, part),
            "tasks of Kafka Connect": lambda _: collect_failed_tasks(clients, snapshot),
            "dead letter topics": lambda _: self._check_dead_letter_topics(clients),
            "unread dead letters": lambda part: self._ask_unread_dead_letters(clients, part),
        }
        for done, (name, ask) in enumerate(parts.items()):
            self._progress(done + 1)
            with self._recording_error(name):
                ask(name)
        if self._access_check is not None:
            self._access_check.wait()
            self._access_check.result()

    @contextmanager
    def _recording_error(self, part: str) -> Iterator[None]:
        try:
            yield
        except ClientError as error:
            self.snapshot.unknown[part] = str(error)

    # The cluster.

    def _reach_brokers(self, clients: BrokerClients, tried: dict[Address, Probe]) -> None:
        """Probes each advertised address that was not already probed as a bootstrap address."""
        addresses = {broker.id: Address(broker.host, broker.port) for broker in self.snapshot.brokers}
        new = [each for each in dict.fromkeys(addresses.values()) if each not in tried]
        tried = tried | probe_all(new, self._settings, clients.probed)
        for broker in self.snapshot.brokers:
            broker.probe = tried[addresses[broker.id]]
            if self.snapshot.cluster_id and broker.probe.cluster_id not in (None, self.snapshot.cluster_id):
                broker.probe = msgspec.structs.replace(broker.probe, outcome=Outcome.OTHER_CLUSTER)

    def _ask_fenced(self, client: Client) -> None:
        known = {broker.id for broker in self.snapshot.brokers}
        try:
            found = describe_brokers(client, include_fenced=True)
        except UnsupportedApiError, RefusedError:
            return  # Older clusters do not list fenced brokers.
        self.snapshot.brokers += [
            Broker(id=each.broker_id, host=each.host, port=each.port, rack=each.rack, is_fenced=True)
            for each in found
            if each.is_fenced and each.broker_id not in known
        ]

    def _ask_features(self, clients: BrokerClients, part: str) -> None:
        found = clients.ask_each(part, lambda client, each: client.connection(Address(each.host, each.port)).versions)
        for broker in self.snapshot.brokers:
            if (versions := found.get(broker.id)) is None:
                continue
            broker.supported = {each.name: each.max_version for each in versions.supported_features}
            if versions.finalized_features_epoch >= 0:
                self.snapshot.finalized = {each.name: each.max_version_level for each in versions.finalized_features}

    def _ask_configs(self, client: Client, broker: Broker) -> None:
        resource = Resource(BROKER, str(broker.id))
        entries = describe_configs(client, [resource])[resource]
        broker.configs = {each.name: each.value for each in entries if each.name in CONFIGS and each.value is not None}
        settings = {each.name: each.value for each in entries}
        broker.inter_broker_host = read_inter_broker_host(settings, Address(broker.host, broker.port))
        broker.default_keys = [
            each.name for each in entries if each.name in broker.configs and each.config_source == DEFAULT
        ]
        read_statuses(broker, (each for each in entries if each.name not in CONFIGS))
        collect_open_access(client, self.snapshot, broker, entries)

    def _ask_statuses(self, clients: BrokerClients, part: str) -> None:
        clients.ask_each(part, ask_statuses)
        for broker in self.snapshot.brokers:
            self.snapshot.controllers = broker.read_status(CONTROLLERS) or self.snapshot.controllers

    def _ask_logs(self, clients: BrokerClients, part: str) -> None:
        def ask(client: Client, broker: Broker) -> list[UnusableLog]:
            unusable = self._ends.find_unusable_logs(client, broker.id)
            return [UnusableLog(leader=broker.id, partition=str(each)) for each in unusable]

        self.snapshot.unusable_logs = [each for of_broker in clients.ask_each(part, ask).values() for each in of_broker]

    def _ask_tiering(self, clients: BrokerClients, part: str) -> None:
        def ask(client: Client, broker: Broker) -> None:
            if STORE_ERROR_KEY in broker.configs:
                partitions = tiered_partitions_of(client, broker.id)
                broker.tiered_with_lag = [each for each in partitions if each.lag_bytes]
                broker.tiered_with_read_errors = [each for each in partitions if each.read_error]

        clients.ask_each(part, ask)
        clients.ask_any(self._ask_tiered_topics)

    def _ask_tiered_topics(self, client: Client) -> None:
        topics = {each.name: each for each in self.snapshot.topics}
        if REMOTE_LOG_METADATA_TOPIC in topics and is_store_missing_everywhere(self.snapshot):
            resources = [Resource(TOPIC, name) for name in topics]
            for portion in batched(resources, TOPICS_LOOKED_UP_MAX, strict=False):
                for resource, entries in describe_configs(client, portion, keys=["remote.storage.enable"]).items():
                    topics[resource.name].is_tiered = any(each.value == "true" for each in entries)

    def _ask_quorum(self, clients: BrokerClients) -> None:
        def attempt(client: Client) -> None:
            begun_ms = now_ms()
            quorum, endpoints = describe_quorum(client, of_controllers=False)
            ended_ms = now_ms()
            self.snapshot.quorum = Quorum(
                leader=quorum.leader_id, voters=_voters(quorum.current_voters), observers=_voters(observers_of(quorum))
            )
            for voter in self.snapshot.quorum.voters:
                for endpoint in endpoints.get(voter.id, [])[:1]:
                    voter.host = endpoint.partition("://")[2].rpartition(":")[0].strip("[]")
            # The leader's own fetch and caught-up timestamps are the time of its response.
            leader = next((each for each in self.snapshot.quorum.voters if each.id == quorum.leader_id), None)
            if leader is not None and leader.last_fetch_ms >= 0:
                self._add_clock(f"controller {leader.id}", leader.last_fetch_ms, begun_ms, ended_ms)

        try:
            clients.ask_any(lambda client: client.retry(lambda: attempt(client)))
        except UnsupportedApiError:
            raise
        except (UnreachableError, RefusedError) as error:
            if isinstance(error, RefusedError) and error.code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
                raise
            self.snapshot.no_quorum = str(error)

    def _add_clock(self, of: str, theirs_ms: int, begun_ms: int, ended_ms: int) -> None:
        middle_ms = (begun_ms + ended_ms) // 2
        self.snapshot.clocks.append(
            Clock(of=of, ahead_ms=theirs_ms - middle_ms, precision_ms=(ended_ms - begun_ms + 1) // 2)
        )

    def _ask_topic_settings(self, client: Client) -> None:
        self._ask_min_isr_and_expiry(client)
        self._ask_retention(client)
        collect_read_bytes(client, self.snapshot)

    def _ask_retention(self, client: Client) -> None:
        snapshot = self.snapshot
        large = {topic.name: topic for each in snapshot.brokers for _, topic in list_large_topics(snapshot, each)}
        resources = [Resource(TOPIC, name) for name in large]
        for resource, entries in describe_configs(client, resources, skips_deleted=True, skips_denied=True).items():
            large[resource.name].retention_ms = find_local_retention({each.name: each.value for each in entries})
        if large or any(each.safeguards for each in snapshot.brokers):
            snapshot.protected_topics = sorted(list_protected(client))

    def _ask_min_isr_and_expiry(self, client: Client) -> None:
        wanted = {
            topic.name: topic
            for topic in self.snapshot.topics
            if topic.name in INTERNAL_TOPICS or any(len(each.isr) < len(each.replicas) for each in topic.partitions)
        }
        internal_first = sorted(wanted, key=lambda name: name not in INTERNAL_TOPICS)
        resources = [Resource(TOPIC, name) for name in internal_first[:TOPICS_LOOKED_UP_MAX]]
        for resource, entries in describe_configs(client, resources).items():
            if resource.name in INTERNAL_TOPICS:
                wanted[resource.name].expiry = read_expiry(entries)
            for each in entries:
                if each.name == MIN_ISR and each.value is not None:
                    wanted[resource.name].min_isr = int(each.value)

    def _ask_eligible_leaders(self, client: Client) -> None:
        orphans = {
            (topic.name, each.number): each
            for topic in self.snapshot.topics
            for each in topic.partitions
            if each.leader is None and not each.isr
        }
        names = list(dict.fromkeys(name for name, _ in orphans))
        for topic in describe_topics(client, names[:TOPICS_LOOKED_UP_MAX]):
            for each in topic.partitions:
                if (topic.name, each.number) in orphans:
                    orphans[topic.name, each.number].heirs = each.heirs

    def _ask_clocks(self, clients: BrokerClients, part: str) -> None:
        for broker, ahead_ms in clients.ask_each(part, self._measure_lead_ms).items():
            if ahead_ms > 0:
                self.snapshot.clocks.append(Clock(of=f"broker {broker}", ahead_ms=ahead_ms, is_least=True))

    def _measure_lead_ms(self, client: Client, broker: Broker) -> int:
        """Returns a lower bound for how far a broker's clock is ahead of this machine's clock.

        The broker stamps the records of the coordinators' internal topics with its own clock. If the newest of these
        timestamps is 5 seconds in the future, the broker's clock is at least 5 seconds ahead.
        """
        wanted = dict.fromkeys(led_partitions(self.snapshot, broker.id, COORDINATOR_TOPICS), MAX_TIMESTAMP)
        if not wanted:
            return 0
        try:
            newest = max((each.timestamp for each in offsets_from(client, broker.id, wanted).values()), default=-1)
        except UnsupportedApiError:
            return 0
        return newest - now_ms()

    def _ask_lags(self, clients: BrokerClients, part: str) -> None:
        for lags, backlogs, unowned in clients.ask_each(part, ask_progress).values():
            self.snapshot.lags += lags
            self.snapshot.backlogs += backlogs
            self.snapshot.unowned += unowned

    def _check_dead_letter_topics(self, clients: BrokerClients) -> None:
        if self.snapshot.has_share_groups:
            clients.ask_any(lambda client: self._ask_dead_letter_topics(client, clients.silent_brokers))

    def _ask_dead_letter_topics(self, client: Client, silent_brokers: set[int]) -> None:
        reader = PartialReader(client)
        reader.failed_brokers = silent_brokers
        groups = [each.id for each in reader.groups(types=[SHARE])]
        names = self.snapshot.dead_letter_topics = topics_of_groups(client, groups[:TOPICS_LOOKED_UP_MAX])
        checked = client.map_by_key(partial(check_topic, client), set(names.values()))
        for group, name in names.items():
            if problem := checked[name].problem:
                self.snapshot.dead_letter_problems[group] = problem
            elif refusal := checked[name].refusal:
                self.snapshot.unknown[f"dead letter topic {name}"] = refusal

    def _ask_unread_dead_letters(self, clients: BrokerClients, part: str) -> None:
        if named := [each.name for each in self.snapshot.topics if is_named_for_dead_letters(each.name)]:
            from admin.diagnosis.unread_dead_letters import collect_unread_dead_letters

            collect_unread_dead_letters(clients, self.snapshot, part, named)

    def _begin_access_check(self, clients: BrokerClients, part: str) -> None:
        """Starts checking the client listeners and schema registries.

        The check runs in the background, because logging in to each listener and registry takes many round trips.
        """
        self._access_check = None
        if (access := self._access) is None:
            return
        generated = [each for each in self.snapshot.brokers if each.configs.get(CLUSTER_ID_KEY)]
        accesses = clients.ask_each(part, ask_access, generated)

        def collect() -> None:
            with self._recording_error(part):
                access.collect(self.snapshot, accesses, self._settings.security)

        self._access_check = Call(collect)
        self._access_check.resume()

    # Sources other than the Kafka protocol.

    def _read_pages(self) -> None:
        with ThreadPoolExecutor(AT_ONCE) as pool:
            if self._pages:
                found = pool.map(node_page, self._pages)
            else:
                found = pool.map(lambda each: own_page(each.id, each.host, each.configs), reachable(self.snapshot))
        self.node_pages = [page for page in found if page is not None]
        for page in self.node_pages:
            self.snapshot.clocks.append(Clock(of=page.name, ahead_ms=page.ahead_ms, precision_ms=page.precision_ms))
            if page.open_files is not None and page.open_files_max is not None:
                self.snapshot.descriptors.append(
                    Descriptors(of=page.name, used=page.open_files, limit=page.open_files_max)
                )
            self.snapshot.uncleanable += [
                Uncleanable(of=page.name, partition=f"{each['topic']}-{each['partition']}", why=each["reason"])
                for each in page.facts.get("uncleanable", [])
            ]
            for group in self.snapshot.groups:
                if last := page.facts.get("rebalances", {}).get(group.id):
                    group.why, group.rebalancing_s = last["reason"], (page.facts["now_ms"] - last["at_ms"]) // 1000
        known = {each.of for each in self.snapshot.descriptors}
        # The search reads the descriptors of all processes.
        missing = [each for each in reachable(self.snapshot) if f"broker {each.id}" not in known]
        here = {each.port: each for each in missing if is_local_host(each.host)}
        for port, descriptors in descriptors_by_port(here).items():
            descriptors.of = f"broker {here[port].id}"
            self.snapshot.descriptors.append(descriptors)


def _voters(replicas: Iterable[DescribeQuorumResponse.ReplicaState]) -> list[Voter]:
    return [
        Voter(
            id=each.replica_id,
            log_end_offset=each.log_end_offset,
            last_fetch_ms=each.last_fetch_timestamp,
            caught_up_ms=each.last_caught_up_timestamp,
            is_disk_full=is_metadata_disk_full(each),
            is_certificate_expired=is_certificate_expired(each),
            is_certificate_expiring=is_certificate_expiring(each),
        )
        for each in replicas
    ]
