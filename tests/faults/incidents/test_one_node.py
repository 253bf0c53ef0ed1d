"""The incidents and normal situations of a single machine, one after the other, as its own watcher reports them."""

import os
import signal
import subprocess
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import pytest

from admin.revocation import REGISTRY_USER
from tests.faults.incidents.watched_cluster import kill_node, reboot, watched_cluster
from tests.features.setup.client_access import OwnCertificate, delete_built_in_user
from tests.support.host_faults import CLIENTS_PORT, close_port, hang_syncs
from tests.support.small_disks import filled
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("incidents-of-one-node")]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with watched_cluster(tmp_path_factory.mktemp("one"), 1) as running:
        yield running


@contextmanager
def freeze(host):
    os.kill(host.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(host.pid, signal.SIGCONT)


@contextmanager
def slow_down_syncs(host):
    host.disk.syncs.slow_syncs(host.disk.path, 5000)
    try:
        yield
    finally:
        host.disk.syncs.healthy()


@contextmanager
def lock_registry_out(host):
    with delete_built_in_user(host, REGISTRY_USER):
        host.run("service", "restart")
        yield


@contextmanager
def make_read_only(folder):
    # It fails while a file is open for writing.
    wait_until(lambda: not subprocess.run(["mount", "-o", "remount,ro", folder], capture_output=True).returncode)
    try:
        yield
    finally:
        subprocess.run(["mount", "-o", "remount,rw", folder], check=True)


@contextmanager
def use_own_certificate(host, name, **options):
    settings = host.file.read_text()
    OwnCertificate(host).issue(name, **options)
    try:
        host.run("service", "restart")
        yield
    finally:
        host.file.write_text(settings)
        host.run("service", "restart")


STOPPED = "writes have stopped: "
INCIDENTS = {
    "dead": (kill_node, "bootstrap-refused", STOPPED + "{} is down"),
    "frozen": (freeze, "bootstrap-silent", STOPPED + "{} does not respond"),
    "sync_hangs": (lambda host: hang_syncs(host.victim), "disk-hangs", STOPPED + "the disk of {} hangs"),
    "sync_slow": (slow_down_syncs, "disk-slow", "the disk of {} is slow"),
    "port_closed": (
        lambda host: close_port(host.victim, CLIENTS_PORT, interfaces="{ eth0, lo }"),
        "listener-unreachable",
        STOPPED + "a port of {} is closed",
    ),
    "registry_down": (lock_registry_out, "registry-failing", "the schema registry of {} is failing"),
    "disk_full": (lambda host: filled(host.disk.path), "disk-nearly-full", "the disk of {} is running out of space"),
    "wrong_name": (
        lambda host: use_own_certificate(host, "www.example"),
        "listener-certificate-invalid",
        STOPPED + "the certificate of {} is invalid",
    ),
}


@pytest.mark.parametrize("case", INCIDENTS)
def test_an_incident_is_reported_with_its_cause(cluster, case):
    [host] = cluster.hosts
    fault, kind, effect = INCIDENTS[case]
    cluster.expect_report(fault(host), kind, effect.format(host.address))


def test_a_backup_that_fails_is_reported(cluster):
    effect = "the backup is at risk; applications continue"
    cluster.expect_report(make_read_only(cluster.backup), "backup-failing", effect)


def test_a_certificate_that_is_due_for_renewal_is_quiet(cluster):
    [host] = cluster.hosts
    end = datetime.now(UTC) + timedelta(days=29)
    with use_own_certificate(host, host.address, not_before=end - timedelta(days=90), not_after=end):
        cluster.wait_until_calm()
        with cluster.expect_silence():
            assert "certificate" not in host.run("doctor").stdout
    cluster.wait_until_calm()


@pytest.mark.parametrize("restart", [lambda host: host.run("service", "restart"), reboot], ids=["planned", "reboot"])
def test_a_restart_is_quiet(cluster, restart):
    with cluster.default_hold(), cluster.expect_silence():
        restart(*cluster.hosts)
