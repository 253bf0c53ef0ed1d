"""Metrics of the metadata quorum and the controller, as seen by this node."""

from __future__ import annotations

from typing import TYPE_CHECKING

from broker.web.metrics.page import Samples
from broker.web.metrics.recent import ScrapeHistory

if TYPE_CHECKING:
    from broker.node.node import Node


def quorum_samples(node: Node, samples: Samples, earlier: ScrapeHistory, now_ms: int) -> None:
    raft = node.quorum.raft
    leader_id = raft.answering_leader_id
    high_watermark = raft.high_watermark
    prefix = "kafka_server_raftmetrics_"
    samples.add(f"{prefix}current_state", 1, raft.state_name)
    samples.add(f"{prefix}current_leader", -1 if leader_id is None else leader_id)
    samples.add(f"{prefix}current_vote", raft.voted_id)
    samples.add(f"{prefix}current_epoch", raft.leader_and_epoch.epoch)
    samples.add(f"{prefix}high_watermark", -1 if high_watermark is None else high_watermark)
    samples.add(f"{prefix}log_end_offset", raft.log_end_offset)
    samples.add(f"{prefix}number_of_voters", len(raft.voters.ids))
    samples.add(f"{prefix}append_records_rate", earlier.rate("records", raft.appended_records))
    samples.add(f"{prefix}fetch_records_rate", earlier.rate("fetched records", raft.fetched_records))
    commits, latency_s = earlier.rate("commits", raft.commits), earlier.rate("latency", raft.commit_latency_s)
    samples.add(f"{prefix}commit_latency_avg", latency_s / commits * 1000 if commits else float("nan"))
    latency_max_s = earlier.maximum("latency", raft.commit_latency_max_s)
    raft.commit_latency_max_s = 0.0
    samples.add(f"{prefix}commit_latency_max", latency_max_s * 1000 if latency_max_s else float("nan"))
    traffic, prefix = node.quorum.traffic, "kafka_server_raftchannelmetrics_"
    samples.add(f"{prefix}incoming_byte_total", traffic.incoming_bytes)
    samples.add(f"{prefix}outgoing_byte_total", traffic.outgoing_bytes)
    samples.add(f"{prefix}request_total", traffic.requests)
    samples.add(f"{prefix}response_total", traffic.responses)
    prefix = "kafka_controller_kafkacontroller_"
    samples.add(f"{prefix}activecontrollercount", node.quorum.is_active_controller)
    samples.add(f"{prefix}metadataerrorcount", node.has_fault)
    provenance = node.quorum.cache.image.provenance
    samples.add(f"{prefix}lastappliedrecordoffset", provenance.offset)
    samples.add(f"{prefix}lastappliedrecordlagms", max(0, now_ms - provenance.append_timestamp_ms))
    samples.add(f"{prefix}lastcommittedrecordoffset", -1 if high_watermark is None else high_watermark - 1)
    unclean = node.election_counts.unclean_elections
    samples.add("kafka_controller_controllerstats_uncleanleaderelections_total", unclean)
