"""Runs the recipes of run/operate.md and other-setups/setup-by-hand.md on the latter's cluster, also with a node down.

Addresses are replaced, questions are answered with --yes, waits are shortened, and the service is the test's own start
and stop.
"""

import os
import re
import shlex
import signal
import subprocess
import sys
from contextlib import ExitStack
from textwrap import dedent

import pytest

from tests.features.cluster.documented_site import NODE_FILES, Site
from tests.support.manual import blocks
from tests.support.node import ROOT
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

SECTIONS = {
    text.partition("\n")[0]: re.findall(r"^ *```sh\n(.*?)^ *```", text, re.M | re.S)
    for page in ("run/operate", "other-setups/setup-by-hand")
    for text in (ROOT / f"docs/{page}.md").read_text().split("\n## ")
} | {
    "Nodes set up by hand": blocks("other-setups/upgrade", "Nodes set up by hand", "sh"),
    "One node": blocks("start/serve", "Connect from another computer", "sh"),
}
RECIPES = {
    # The node that is down in the second run, and whether the recipe must then refuse.
    "Giving all topics three replicas": (3, True),
    "Adding a broker": (2, True),
    "Removing a node": (2, True),
    "Replacing a node": (2, False),
    "Rebalancing": (2, True),
    "A full disk": (2, False),
    "Restarting a node": (3, True),
    "Nodes set up by hand": (3, True),
}
STARTS = ("One node", "Several nodes", "From one node to three", "Several cores", "systemd")
"""These start nodes, as the fixture below, the last test, test_documented_files.py and
tests/packaging/test_installations.py do."""
SECURED = ("One secured node", "Several secured nodes", "A certificate for a new node")
"""test_security_recipes.py runs these."""
AFTER_INIT = (
    "Your own certificate",
    "Administering from a laptop",
    "Adding a machine or a disk",
    "Replacing a machine",
    "From three machines to one",
    "Starting over",
)
"""The tests in tests/features/setup run these."""
ASKS = ("add-controller", "rebalance", "decommission", "unregister", "delete", "trim", "set", "upgrade")
COMBINED = (
    NODE_FILES["other-setups/setup-by-hand-2"]
    + "broker.session.timeout.ms=4000\n"
    + "".join(
        f"{topic}.num.partitions=3\n"
        for topic in ("offsets.topic", "transaction.state.log", "share.coordinator.state.topic")
    )
)
BROKER = dedent(*blocks("other-setups/setup-by-hand", "Adding a broker", "properties")) + COMBINED.removeprefix(
    NODE_FILES["other-setups/setup-by-hand-2"]
)


def commands_of(section):
    """Yields the node and the words of each command."""
    for block in SECTIONS[section]:
        host = re.match(r"# on host(\d)", block)
        for line in block.replace("\\\n", " ").splitlines():
            if words := [word for word in shlex.split(line, comments=True) if word not in ("&&", "sudo")]:
                yield int(host[1]) if host else 1, words


class Operator:
    def __init__(self, site):
        self.site = site
        self.nodes = {1: site.start(COMBINED, formatting="--standalone")}
        self.nodes |= {each: site.start(COMBINED, each, "--no-initial-controllers") for each in (2, 3)}
        self.directory = site.directory / "node1"
        self.variables = {"BARNABAS_BOOTSTRAP_SERVER": site.bootstrap}

    def until_healthy(self, voters):
        wait_until(lambda: self.site.run("cluster", "info").count('"role": "voter"') == voters - 1, "the voters")
        wait_until(lambda: '"is_healthy": true' in self.site.run("cluster", "health", check=False), "health")

    def follow(self, section):
        """Returns the output of the command that has refused, or None."""
        for node_id, (program, *words) in commands_of(section):
            if program == "sh":
                assert words == ["barnabas-*.run"]  # The tests of the package run it.
            elif program == "systemctl" or words[0] == "service":
                self.nodes[node_id].stop()
                if {"start", "restart"} & set(words):
                    self.nodes[node_id].log_file.unlink()
                    self.nodes[node_id] = self.site.start(COMBINED, node_id)
            else:
                code, output = self.run(words)
                assert code in (0, 1) and "Traceback" not in output, output
                if code:
                    return output
        return None

    def run(self, words):
        words = [self.site.localize(word).replace("10m", "5s") for word in words]
        words += ["--yes"] * (words[1] in ASKS and "--dry-run" not in words)
        environment = {**os.environ, **self.variables, "PYTHONPATH": str(ROOT)}
        with subprocess.Popen(
            [sys.executable, "-m", "barnabas", *words],
            cwd=self.directory,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            try:
                output, _ = process.communicate(timeout=5 if "--watch" in words else 120)
            except subprocess.TimeoutExpired:
                process.send_signal(signal.SIGINT)
                output, _ = process.communicate()
                assert "--watch" in words, f"{words} does not end: {output}"
                return 0, output
        return process.returncode, output


def test_every_recipe_is_run():
    assert {title for title, scripts in SECTIONS.items() if scripts} == {*RECIPES, *STARTS, *SECURED, *AFTER_INIT}


@pytest.mark.long
@pytest.mark.parametrize("has_failure", [False, True], ids=["healthy", "another node down"])
@pytest.mark.parametrize("section", RECIPES)
def test_a_recipe_succeeds_or_refuses_with_the_reason(tmp_path, section, has_failure):
    down, must_refuse = RECIPES[section]
    with ExitStack() as stack:
        site = Site(tmp_path, stack)
        operator = Operator(site)
        operator.until_healthy(voters=3)
        if section == "Removing a node":
            operator.nodes[4] = site.start(BROKER, 4)
        site.run("topic", "create", "old-events", "events", "-p", "4")
        site.use_all_features("before")
        if section == "Adding a broker":
            operator.nodes[4] = site.start(BROKER, 4)
        elif section == "Replacing a node":
            operator.nodes[4] = site.start(COMBINED, 4, "--no-initial-controllers")
            operator.directory = site.directory / "node4"
        if has_failure:
            operator.nodes[down].kill()
            wait_until(lambda: f'"fenced": [{down}]' in site.run("cluster", "health", check=False), "it is fenced")

        refusal = operator.follow(section)

        sys.stdout.write(f"{refusal}\n")
        if has_failure and must_refuse:
            assert refusal is not None and re.search(rf"(broker|controller|node)s? {down}\b", refusal, re.I)
        else:
            assert refusal is None
        site.run("produce", "orders", "after")
        assert {"plain-before", "after"} <= set(site.run("consume", "orders", "-e", "-f", "%v\n").split())


@pytest.mark.long
@pytest.mark.parametrize("section", ["One node", "Several cores"])
def test_the_recipes_that_start_a_node_alone(tmp_path, section):
    with ExitStack() as stack:
        site = Site(tmp_path, stack)
        [(_, words)] = commands_of(section)
        port = site.bootstrap.rpartition(":")[2]
        words = [re.sub(r"(0\.0\.0\.0|my-host\.example):9092", site.bootstrap, word) for word in words]
        text = re.sub(r"log\.dirs=.*", "log.dirs=data\nmetrics.port=-1", NODE_FILES["other-setups/setup-by-hand-1"])
        (tmp_path / "server.properties").write_text(site.localize(text))
        quiet = {f"KAFKA_{key}_PORT": "-1" for key in ("METRICS", "CONSOLE", "GATEWAY_REGISTRY", "GATEWAY_REST")}
        environment = {**os.environ, **quiet, "PYTHONPATH": str(ROOT)}
        process = stack.enter_context(subprocess.Popen([sys.executable, "-m", *words], cwd=tmp_path, env=environment))
        stack.callback(process.terminate)
        brokers = 4 if "--processes" in words else 1
        wait_until(lambda: f'"brokers": {brokers}' in site.run("cluster", "health", check=False), f"port {port}")
        site.run("produce", "orders", "one")
        assert site.run("consume", "orders", "-e", "-f", "%v") == "one"
