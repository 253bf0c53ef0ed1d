"""Starts each complete node properties file of the docs, and follows "From one node to three".

Only addresses and paths are replaced, and the metrics port is disabled.
"""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from contextlib import ExitStack
from textwrap import dedent

import pytest

from tests.features.cluster.documented_site import INTERNAL_TOPICS, NODE_FILES, Site
from tests.support.librdkafka import admin, cluster_of
from tests.support.manual import blocks
from tests.support.node import ROOT
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long


@pytest.fixture
def site(tmp_path):
    with ExitStack() as stack:
        yield Site(tmp_path, stack)


def test_the_files_are_found():
    assert {"other-setups/setup-by-hand-1", "other-setups/setup-by-hand-2", "other-setups/setup-by-hand-3"} <= set(
        NODE_FILES
    )


@pytest.mark.parametrize("name", NODE_FILES)
def test_records_groups_transactions_and_queues_work(site, name):
    text = NODE_FILES[name]
    if "ssl.keystore" in text:
        site.use_certificates()
    hosts = len(set(re.findall(r"host\d\.example", text)))
    site.start(text, formatting="--standalone" if hosts else None)
    for node_id in range(2, hosts + 1):
        site.start(text, node_id, "--no-initial-controllers")
    assert site.findings() == []
    site.use_all_features("first")


def test_from_one_node_to_three(site):
    first = site.start(NODE_FILES["other-setups/setup-by-hand-1"])
    site.use_all_features("before")
    assert first.log_text().count("was created with replication factor 1") == 2
    first.stop()
    first.log_file.unlink()

    text = dedent(*blocks("other-setups/setup-by-hand", "From one node to three", "properties"))
    first = site.start(text)
    for node_id in (2, 3):
        site.start(text, node_id, "--no-initial-controllers")
    assert [finding.split()[1] for finding in site.findings()] == list(INTERNAL_TOPICS)

    for command in "".join(blocks("other-setups/setup-by-hand", "Giving all topics three replicas", "sh")).splitlines():
        site.run(*shlex.split(command)[1:])
    assert site.findings() == []
    topics = cluster_of(admin(site.bootstrap)).topics
    for name in INTERNAL_TOPICS:
        assert {len(each.replicas) for each in topics[name].partitions.values()} == {3}

    first.stop()
    site.bootstrap = site.localize("host2.example:9092")
    site.use_all_features("after")


@pytest.mark.parametrize(
    ("key", "arguments"),
    [
        ("offsets.topic.replication.factor", "consume orders --group readers"),
        ("offsets.topic.replication.factor", "kafka-console-consumer --topic orders"),
        ("share.coordinator.state.topic.replication.factor", "consume orders --queue workers"),
    ],
)
def test_commands_say_why_they_wait_for_an_internal_topic(site, key, arguments):
    site.start(f"{NODE_FILES['other-setups/setup-by-hand-1']}{key}=2\n")
    site.run("produce", "orders", "one")
    errors = site.directory / "stderr"
    with errors.open("w") as file:
        command = [sys.executable, "-m", "barnabas", *arguments.split(), "--bootstrap-server", site.bootstrap]
        process = subprocess.Popen(command, cwd=ROOT, stderr=file)
    try:
        wait_until(lambda: f"start more brokers, or set {key}" in errors.read_text(), "the reason is printed")
    finally:
        process.kill()
        process.wait()
