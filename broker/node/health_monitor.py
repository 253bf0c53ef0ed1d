"""Monitors a broker's disks and its connections to other brokers, and reports the results to the controller. Also
reacts to the problems that the broker can detect by itself.

The controller decides from the reports whether a broker is impaired and must give up its leaderships
(`broker/controller/impairment.py`).

A process that lacks CPU time also sees slow writes and failed probes. It must not blame these symptoms on its disk or
its peers. So the reported duration of a fault includes only the time since the event loop last stalled.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Mapping
from typing import Final

from broker.cluster.peer_probes import PeerProbes, find_targets
from broker.environment.loop_monitor import LoopMonitor
from broker.environment.periodic import PeriodicJobs
from broker.metadata.broker_hosts import list_hosts
from broker.metadata.image import ClusterImage
from broker.network.server.connection import Connection
from broker.node.broker_role import BrokerRole
from broker.node.client_redirect import ClientRedirect
from broker.replication.replica import Replica
from common.log_throttle import LogThrottle
from common.machines import find_machines
from protocol.extensions.node_health import FAULT_AFTER_MS, DiskHealth, HealthReport, HealthStatus
from raft.driver import RaftDriver
from raft.voters import VoterSet
from storage.disk_timer import DiskTimer

logger = logging.getLogger(__name__)

CHECK_INTERVAL_S: Final = 1.0
LOG_INTERVAL_S: Final = 60.0


class HealthMonitor:
    def __init__(
        self, broker: BrokerRole, raft: RaftDriver, timers: Mapping[str, DiskTimer], loop_monitor: LoopMonitor
    ) -> None:
        self._broker = broker
        self._services = services = broker.services
        self._raft = raft
        self._timers = timers
        self._loop_monitor = loop_monitor
        self._fault_after_s = max(FAULT_AFTER_MS, services.config.broker_session_timeout_ms) / 1000
        self._probes = PeerProbes(services.clock)
        self._probed_cluster: ClusterImage | None = None
        self._probed_voters: VoterSet | None = None
        self._failing_disks: dict[str, float] = {}
        """The log directories whose disks are known to be failing. Maps each path to the last time at which a write or
        sync was slow in that directory.

        The controller may declare this broker impaired, and require it to leave its ISRs. A directory is added if its
        disk is slow during that time. A directory is removed once its disk has not been slow for a while.
        """
        self._log_throttle = LogThrottle(LOG_INTERVAL_S)
        self._jobs = PeriodicJobs()
        self.redirect = ClientRedirect(broker.server, services)

    def start(self) -> None:
        self._jobs.start("health", CHECK_INTERVAL_S, self._check, delay_s=0)

    async def stop(self) -> None:
        await self._jobs.stop()
        self._probes.close()

    def has_peers(self) -> bool:
        return len(self._services.metadata.image.cluster.brokers) > 1

    @property
    def is_impaired(self) -> bool:
        impairment = self._broker.lifecycle.impairment
        return impairment is not None and impairment.node == self._services.config.node_id

    def should_ask_elsewhere(self, connection: Connection) -> bool:
        """Whether the client should ask another broker where its coordinator is.

        That is so if both of these conditions hold:

        - This broker is cut off: it has not heard from the quorum leader for a long time.
        - A heartbeat response from the controller has declared this broker impaired, because of a hung disk or a
          blocked port.

        The first condition alone could mean that the rest of the cluster is down. The second shows that a controller is
        working, so the other brokers have newer metadata than this broker.
        """
        return self.redirect.applies_to(connection) and self.is_impaired

    def find_metadata_delay_s(self, connection: Connection) -> float:
        return self.redirect.find_metadata_delay_s(connection)

    def status(self) -> HealthStatus:
        return HealthStatus(self._build_report(), self._broker.lifecycle.impairment)

    def report_for_controller(self) -> HealthReport | None:
        """Returns this broker's health report for the controller, or None if failover from impaired brokers is
        disabled.

        The controller declares a broker impaired only if it has reports from all brokers. So disabling the feature on
        this broker disables it for the whole cluster.
        """
        return self._build_report() if self._is_enabled else None

    @property
    def _is_enabled(self) -> bool:
        return self._services.config.barnabas_impaired_failover_enable

    def _build_report(self) -> HealthReport:
        self._update_probe_targets()  # The controller relies on a report being as new as this broker's metadata.
        responsive_s = self._loop_monitor.responsive_s
        listeners = tuple(self._probes.describe(responsive_s))
        accepting_s = self._services.clock.monotonic() - self._broker.server.acceptor.behind_s
        return HealthReport(self._describe_disks(), listeners, int(min(responsive_s, accepting_s) * 1000))

    def _describe_disks(self) -> tuple[DiskHealth, ...]:
        """Returns the disk health for each log directory that is online. An offline directory has no replicas left, so
        its disk no longer matters.
        """
        offline = {each.path for each in self._broker.replicas.directories.offline}
        responsive_s = self._loop_monitor.responsive_s
        return tuple(timer.describe(responsive_s) for path, timer in self._timers.items() if path not in offline)

    def _check(self) -> None:
        self._update_probe_targets()
        self._probes.start_due()
        has_stalled_disk = self._check_disks()
        self._broker.replicas.may_be_replaced = has_stalled_disk or self._may_have_missed_metadata()
        self._broker.replicas.impaired_brokers = self._find_impaired_brokers() if self._is_enabled else set()
        self.redirect.update(is_cut_off=self._is_enabled and self._is_cut_off())

    def _find_impaired_brokers(self) -> set[int]:
        """Returns the ids of the brokers that consumers must not be given as their preferred read replica.

        A broker is included if the controller has declared it impaired, or if this broker cannot connect to it with a
        probe. All brokers that share a machine with such a broker are included too.

        The probes are needed because the controller's declaration arrives late, only after the leaderships have moved.
        A consumer that was sent to the impaired broker before then would keep using it for minutes. If a probe fails by
        mistake, little harm is done: the consumer just reads from the leader.
        """
        impairment = self._broker.lifecycle.impairment
        found = self._probes.find_closed_peers() | (set() if impairment is None else {impairment.node})
        if not found:
            return found
        # Both name only some of a machine's brokers.
        brokers = self._services.metadata.image.cluster.brokers.values()
        machines = find_machines(list_hosts(brokers, self._services.config.inter_broker_listener_name))
        faulty = {machines.get(each) for each in found}
        return {node for node, machine in machines.items() if machine in faulty}

    def _update_probe_targets(self) -> None:
        cluster, voters = self._services.metadata.image.cluster, self._raft.voters
        if cluster is not self._probed_cluster or voters is not self._probed_voters:
            self._probed_cluster, self._probed_voters = cluster, voters
            self._probes.update(cluster, find_targets(cluster, voters, self._services.config))

    def _check_disks(self) -> bool:
        """Reacts to slow disks. Returns whether any disk is stalled or is in `_failing_disks`.

        A disk is stalled if it has made no progress on a write or sync for a while. On a stalled disk, the follower
        replicas with flush.messages=1 stop fetching (see `suspend_synced`). If a disk is stuck long enough to count as
        hung (`DiskHealth.is_hung`), an error is logged.
        """
        disks = self._describe_disks()
        for disk in disks:
            if disk.is_hung() and self._log_throttle.is_due(disk.path, self._services.clock.monotonic()):
                message = "the disk of %s hangs: a write or sync has been running for %d s"
                logger.error(message, disk.path, disk.pending_ms // 1000)
        # This must come well before the controller takes the replicas out of their ISRs.
        stalled = {each.path for each in disks if each.stalled_ms / 1000 >= self._fault_after_s / 2}
        self._update_failing_disks(disks)
        if self._is_enabled:
            self._broker.replicas.fetchers.suspend_synced(stalled, self._find_unneeded_replicas())
        else:
            self._broker.replicas.fetchers.suspend_synced(set(), set())
        return bool(stalled or self._failing_disks)

    def _update_failing_disks(self, disks: Iterable[DiskHealth]) -> None:
        now_s = self._services.clock.monotonic()
        for disk in disks:
            is_slow = disk.pending_ms / 1000 >= self._fault_after_s / 2
            if is_slow and (self._has_to_leave_isrs or disk.path in self._failing_disks):
                self._failing_disks[disk.path] = now_s
        since_s = now_s - self._fault_after_s
        self._failing_disks = {path: slow_s for path, slow_s in self._failing_disks.items() if slow_s > since_s}

    def _may_have_missed_metadata(self) -> bool:
        """Whether this broker's metadata may be outdated, because both the quorum leader and this broker's followers
        have been silent for a while.

        The quorum leader must have been silent for half the broker session timeout. That is roughly the shortest time
        in which this broker's partitions can fail over. `_is_cut_off` is a similar check that normally requires a
        longer silence.
        """
        is_silent = self._raft.leader_silence_s >= self._services.config.broker_session_timeout_ms / 1000 / 2
        return is_silent and self._has_lost_followers()

    @property
    def _has_to_leave_isrs(self) -> bool:
        impairment = self._broker.lifecycle.impairment
        return impairment is not None and self.is_impaired and not impairment.can_follow

    def _find_unneeded_replicas(self) -> set[Replica]:
        """Returns this broker's replicas that are on failing disks, and whose partitions have enough other in-sync
        replicas.

        These replicas must stop fetching. Otherwise an occasional successful sync would let them rejoin the ISR.
        """
        unneeded: set[Replica] = set()
        if not self._failing_disks:
            return unneeded
        topics = self._services.metadata.image.topics.by_name
        for replica in self._broker.replicas:
            name, index = replica.topic_partition
            partition = topics[name].partitions.get(index) if name in topics else None
            if partition is not None and replica.log.log_dir in self._failing_disks:
                others = set(partition.isr) - {self._services.config.node_id}
                if len(others) >= replica.state.min_insync_replicas:
                    unneeded.add(replica)
        return unneeded

    def _is_cut_off(self) -> bool:
        """Whether this broker has lost contact with the cluster for a long time. If so, other brokers may have taken
        over its partitions, and this broker would not know."""
        silence_s = min(self._raft.leader_silence_s, self._loop_monitor.responsive_s)
        if self.is_impaired:
            return silence_s >= self._fault_after_s / 2  # A hung disk also stops the metadata log.
        return silence_s >= self._fault_after_s and self._has_lost_followers()

    def _has_lost_followers(self) -> bool:
        replicas = self._broker.replicas
        since_s = self._services.clock.monotonic() - self._fault_after_s / 2 - replicas.fetchers.wait_max_s
        led = [each for each in replicas if each.state.is_leader and not each.state.is_single]
        for replica in led:
            replica.note_fetches()
            if any(each.last_fetch_s >= since_s for each in replica.state.followers.values()):
                return False
        return bool(led)
