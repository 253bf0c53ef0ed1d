"""Follows the manual on three hosts, while an exactly-once application runs on a fourth."""

import json
import re
import textwrap
import time
from pathlib import Path

from tests.support.manual import blocks
from tests.support.systemd_hosts import USER
from tests.support.waiting import poll

DEADLINE_S = 240
NAMES = ("host1.example", "host2.example", "host3.example")
ASKS = re.compile(
    r"--restore|replace-key$|cluster (upgrade|reassign|rebalance|decommission|remove-controller|unregister)", re.M
)


class Operator:
    def __init__(self, network, python):
        self.network = network
        self.hosts = {name: network.add(name) for name in NAMES}
        self.app = network.add("app.example")
        self.app.write_file("application.py", Path(__file__).with_name("application.py").read_text())
        self.app.run("touch acknowledged failures")
        self.python = python
        self.output = ""

    def run(self, name, script, check=True):
        output = self.hosts[name].run(script, user=USER, check=check).output
        self.output += output
        return output

    def follow(self, page, title, only=slice(None), replacements=()):
        """Runs a section's commands on the hosts that it names. The test copies files, and confirms questions."""
        found = blocks(page, title, "sh")[only]
        assert found
        start = len(self.output)
        for block in map(textwrap.dedent, found):
            for old, new in replacements:
                assert old in block
                block = block.replace(old, new)
            block = ASKS.sub(r"\g<0> --yes", block)
            name = re.match(r"# on (\S+)\n", block)[1]
            for part in filter(str.strip, re.split(r"^(scp .*):$", block, flags=re.M)):
                if part.startswith("scp "):
                    _, file, target = part.split()
                    self.copy(name, file, self.hosts[target], USER)
                else:
                    self.run(name, part)
        return self.output[start:]

    def copy(self, name, file, target, user="root"):
        self.hosts[name].copy_to(f"{self.run(name, 'pwd').strip()}/{file}", target, user=user)

    def start_application(self):
        self.app.run("rm -f stop result.json")
        self.app.start_program(f"app-{time.time_ns()}", self.python, "application.py")
        self.await_progress()

    def read_acknowledged(self):
        return [int(each) for each in self.app.run("cat acknowledged").output.split("\n")[:-1]]

    def await_progress(self):
        wanted = len(self.read_acknowledged()) + 10
        poll(lambda: len(self.read_acknowledged()), lambda count: count >= wanted, "transactions", DEADLINE_S, 0.5)

    def stop_and_check_application(self):
        self.await_progress()
        self.app.run("touch stop")
        done = poll(
            lambda: self.app.run("cat result.json", check=False),
            lambda each: not each.exit_code,
            "the result",
            DEADLINE_S,
            0.5,
        )
        result = json.loads(done.output)
        assert sorted(result["shop.out"]) == sorted(result["shop.in"]) == sorted(set(result["shop.in"]))
        assert set(self.read_acknowledged()) <= set(result["shop.in"])

    def await_output(self, name, script, text):
        return poll(lambda: self.run(name, script, check=False), lambda output: text in output, text, DEADLINE_S, 1)

    def await_health(self, name):
        self.await_output(name, "sudo barnabas cluster health && sudo barnabas doctor && echo passed", "passed\n")

    def read_voters(self, name):
        quorum = json.loads(self.run(name, "sudo barnabas cluster info --json 2> /dev/null"))["quorum"]
        return {(each["node"], each["directory"]) for each in quorum if each["role"] != "observer"}
