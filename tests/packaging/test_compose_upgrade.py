"""The manual's upgrade of the Compose cluster, on Docker. Grafana is not started, because its image is large.

Where no registry is reached, set PYTHON_IMAGE and PROMETHEUS_IMAGE.
"""

import json
import os
import shutil
import subprocess
from contextlib import contextmanager, suppress
from urllib.request import urlopen

import pytest
import yaml

from tests.packaging.compose.cluster import NODES, PORT_VARIABLES
from tests.packaging.compose.engine import ROOT, CheckError, Project, docker, wait_for
from tests.support.archives import unpack
from tests.support.manual import blocks
from tests.support.needs import needs_docker
from tests.support.ports import free_ports
from tests.support.releases import PREVIOUS_RELEASE, write_source_archive
from tests.support.waiting import DEADLINE_S

pytestmark = [pytest.mark.long, pytest.mark.docker, pytest.mark.timeout(1800)]

SERVICES = ("tools", *NODES, "prometheus")
ALERTS = "ops/prometheus/alerts.yml"
IMAGE = f"barnabas-test-{os.getpid()}-upgrade"


def test_after_an_upgrade_the_records_are_there_and_prometheus_has_the_new_alerts(tmp_path):
    needs_docker()
    write_source_archive(PREVIOUS_RELEASE, tmp_path / "source.tar")
    unpack(tmp_path / "source.tar", tmp_path)
    clone = tmp_path / "source"
    ports = dict(zip(PORT_VARIABLES, map(str, free_ports(len(PORT_VARIABLES))), strict=True))
    [upgrade] = blocks("other-setups/upgrade", "Containers", "sh")

    def upgrade_with_changed_alert(summary):
        expected = change_first_alert(clone / ALERTS, summary)
        project.run_script(f"{upgrade.strip()} {' '.join(SERVICES)}")
        assert wait_for(lambda: fetch_summaries(ports["PROMETHEUS_PORT"]), "Prometheus has alerts") == expected
        assert "before-the-upgrade" in project.barnabas("tools", "consume orders -e")

    with open_project(clone, ports) as project:
        project.compose("up", "--detach", "--wait", *SERVICES)
        project.barnabas("tools", "produce orders before-the-upgrade")
        copy_working_tree(clone)
        upgrade_with_changed_alert("Changed by the first upgrade")
        # Compose recreates a service whose definition has changed anyway. This release changes nothing but an alert.
        upgrade_with_changed_alert("Changed by the second upgrade")
        for container in project.containers():
            [details] = json.loads(docker("inspect", container["ID"]))
            assert "max-size" in details["HostConfig"]["LogConfig"]["Config"], container["Service"]


@contextmanager
def open_project(clone, ports):
    try:
        with Project("upgrade", clone / "docker-compose.yml", {**ports, "BARNABAS_IMAGE": IMAGE}) as project:
            yield project
    finally:
        with suppress(CheckError):  # The build may have failed.
            docker("image", "rm", IMAGE)


def copy_working_tree(clone):
    shutil.rmtree(clone)
    names = subprocess.check_output(["git", "ls-files", ":!tests"], cwd=ROOT, text=True).splitlines()
    for name in names:
        (clone / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, clone / name)


def change_first_alert(file, summary):
    """Returns the summaries of all alerts."""
    alerts = yaml.safe_load(file.read_text())
    alerts["groups"][0]["rules"][0]["annotations"]["summary"] = summary
    file.unlink()  # As git does. A container that has mounted the file keeps the old one.
    file.write_text(yaml.safe_dump(alerts))
    return list_summaries(alerts["groups"])


def fetch_summaries(port):
    """Returns None until Prometheus is ready."""
    try:
        with urlopen(f"http://127.0.0.1:{port}/api/v1/rules", timeout=DEADLINE_S) as response:
            return list_summaries(json.load(response)["data"]["groups"])
    except OSError:
        return None


def list_summaries(groups):
    summaries = []
    for group in groups:
        summaries += [rule["annotations"]["summary"] for rule in group["rules"]]
    return sorted(summaries)
