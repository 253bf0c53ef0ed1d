"""The console and the metrics show what the scrubber has found."""

import re
from urllib.request import urlopen

import pytest

from tests.support.damaged_topic import write_damaged_topic
from tests.support.kafka_commands import command
from tests.support.metrics_page import scrape
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended


def read_scrubbing_row(console):
    with urlopen(f"{console}/nodes/directories") as response:
        table = response.read().decode().partition("Repairs in the last day")[2]
    return [re.sub("<.*?>", "", cell) for cell in re.findall("<td.*?</td>", table)]


def test_holes_repairs_and_the_last_pass_are_shown(tmp_path):
    (port,) = free_ports(1)
    with running_node(tmp_path, {"console.port": "0", "metrics.port": str(port)}) as node:
        console = wait_until(lambda: re.search(r"console is at (http://[\d.:]+)", node.log_text()))[1]
        assert wait_until(lambda: read_scrubbing_row(console)) == ["1", "none yet", "0", "0"]
        write_damaged_topic(node, "orders")
        assert command(f"cluster scrub -b {node.bootstrap}").code == 1
        _, age, holes, repairs = read_scrubbing_row(console)
        assert age.endswith(" ago") and (holes, repairs) == ("1", "0")
        metrics = dict(re.findall(r"^barnabas_(\w+) (\S+)$", scrape(port).decode(), re.M))
        assert (float(metrics["log_holes"]), float(metrics["log_repairs_total"])) == (1, 0)
        assert float(metrics["scrub_age_seconds"]) >= 0
