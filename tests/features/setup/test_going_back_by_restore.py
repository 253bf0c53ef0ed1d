"""Follows run/upgrade.md's way back from a raised feature level, on three hosts with `--prefix` and `--dir`."""

import shlex
import sys
from datetime import UTC, datetime

import pytest

from protocol.features import LATEST_METADATA_VERSION, METADATA_VERSION
from tests.features.setup.folder_hosts import folder_hosts
from tests.features.setup.manual_operator import NAMES, Operator
from tests.features.setup.recipes import AS_SHOP, FIRST, await_backup, read_orders, read_rows
from tests.support.builds import build_package, build_package_with_next_level

pytestmark = [pytest.mark.long, pytest.mark.timeout(3000), pytest.mark.xdist_group("package")]

SECTION = ("run/upgrade", "Going back by a restore")


class PackageOperator(Operator):
    """Each host runs the commands of its own installation."""

    def run(self, name, script, check=True):
        folder = shlex.quote(str(self.hosts[name].home / "opt/bin"))
        return super().run(name, f"unset -f barnabas; PATH={folder}:$PATH\n{script}", check)

    def install(self, package):
        for name in NAMES:
            self.run(name, f"sh {shlex.quote(str(package))} --prefix opt")

    def read_level(self):
        [info] = read_rows(self, FIRST, "cluster info --json")
        return next(each["level"] for each in info["features"] if each["feature"] == METADATA_VERSION)


def test_three_hosts_go_back_to_a_point_from_before_the_level_was_raised(tmp_path, monkeypatch):
    monkeypatch.delenv("BARNABAS_PROFILE")
    with folder_hosts(tmp_path) as network:
        operator = PackageOperator(network, sys.executable)
        operator.install(build_package())
        for title in ("The first machine", "An application", "Three machines"):
            operator.follow("run/production", title)
        operator.install(build_package_with_next_level("90.0.1"))
        for name in NAMES:
            operator.run(name, "barnabas service restart")
        # `doctor` warns until the level is raised.
        operator.await_output(FIRST, "barnabas cluster health && echo passed", "passed\n")
        orders = read_orders(operator)
        await_backup(operator)
        before = datetime.now(UTC).isoformat(timespec="milliseconds")

        operator.follow("run/upgrade", "Upgrading", slice(1, None))
        assert operator.read_level() == LATEST_METADATA_VERSION + 1
        operator.run(FIRST, "barnabas produce shop.orders 'after the upgrade'")
        await_backup(operator)

        for name in NAMES:
            operator.follow(*SECTION, slice(1), [(FIRST, name)])
        operator.follow(*SECTION, slice(1, 2), [("2026-01-31T09:30Z", before)])
        operator.run(FIRST, "barnabas service restart")  # Without systemd, the rollback does not restart the node.
        for name in NAMES[1:]:
            assert "levels cannot be checked" in operator.follow(*SECTION, slice(2, 3), [(NAMES[1], name)])
        assert "any one node can stop" in operator.follow("run/production", "Three machines")

        for name in NAMES:
            assert "/releases/90.0.0-" in operator.run(name, "readlink -f opt/current")
        assert operator.read_level() == LATEST_METADATA_VERSION and read_orders(operator) == orders
        operator.run(FIRST, f"barnabas produce shop.orders again {AS_SHOP}")
        operator.await_health(FIRST)
        await_backup(operator)
