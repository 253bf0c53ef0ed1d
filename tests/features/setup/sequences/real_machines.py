"""The owner's machines as real nodes in folders."""

import os
import sys
import time
from unittest.mock import patch

from admin.backup_status import OK, backup_status
from client.log_dirs import describe_log_dirs
from commands.setup.installation import Installation
from commands.setup.leftover_settings import read_dynamic_settings
from commands.setup.members import connect_as_admin, read_broker_settings
from commands.setup.services import PROGRAM
from tests.features.setup.nodes import kill_services
from tests.features.setup.sequences import interruption
from tests.support.waiting import poll


class RealMachines:
    def __init__(self, hosts):
        self.hosts = hosts

    def run(self, host, words, variables, changes_max):
        program = PROGRAM if changes_max is None else (sys.executable, "-P", interruption.__file__, str(changes_max))
        with patch.dict(os.environ, variables):
            done = host.run(*words, code=None, program=program)
        return done.returncode, done.stdout + done.stderr

    def kill(self, host):
        kill_services(host.folder)

    def find_process(self, host):
        return host.pid

    def list_directories(self, host, node_id):
        return {each["directory"] for each in host.rows("cluster", "dirs") if each["broker"] == node_id}

    def list_cordoned(self, host, node_id):
        with connect_as_admin(Installation(str(host.folder))) as client:
            directories, failures = describe_log_dirs(client, [node_id])
        assert not failures
        return {each.path for each in directories if each.is_cordoned}

    def read_dynamic_settings(self, host, node_id):
        with connect_as_admin(Installation(str(host.folder))) as client:
            return read_dynamic_settings(client, node_id)

    def wait_until(self, condition):
        poll(condition, bool)

    def back_up(self, host, value):
        """Writes a record, and waits until the backup has it."""
        host.run("produce", "orders", value)
        written_ms = time.time() * 1000
        with connect_as_admin(Installation(str(host.folder))) as client:
            poll(
                lambda: backup_status([read_broker_settings(client, int(host.settings["node.id"]))]),
                lambda status: status.state == OK and status.current_ms > written_ms,
            )

    def read_last_value(self, host):
        return host.read_values("orders")[-1]
