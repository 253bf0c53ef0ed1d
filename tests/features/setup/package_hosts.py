"""Hosts with systemd that get Barnabas as the manual says, under the strictest umask."""

from contextlib import contextmanager

from tests.support.builds import build_package
from tests.support.manual import blocks
from tests.support.systemd_hosts import USER, build_bare_image, build_image, systemd_hosts
from tests.support.waiting import poll

VENV_RELEASE = "c749a931"
"""0.4.0, the last release without a package."""


class PackageHosts:
    def __init__(self, network, commit):
        self._network = network
        self._commit = commit

    def add(self, name):
        if self._commit is not None or name == "app.example":  # The application needs Python.
            return self._network.add(name, build_image(self._commit))
        host = self._network.add(name, build_bare_image())
        host.run("! command -v python3 python cc gcc git")
        host.put_package(build_package())
        host.run(*blocks("start/install", "On a server", "sh"), user=USER)
        return host


@contextmanager
def package_hosts(commit=None):
    """With a commit, the hosts begin with that release in a virtual environment."""
    with systemd_hosts(umask="077") as network:
        yield PackageHosts(network, commit)


def read_programs(host):
    """Returns the programs that the node and the watcher run."""
    script = "for unit in barnabas barnabas-watch; do readlink /proc/$(systemctl show -P MainPID $unit)/exe; done"
    return host.run(script, check=False).output.split()


def assert_runs(host, release):
    """None stands for the system's Python."""
    folder = "/usr/" if release is None else f"/opt/barnabas/releases/{release}-"
    # The watcher has only just been started, and may still be in its launcher.
    poll(
        lambda: read_programs(host),
        lambda found: sum(each.startswith(folder) and "python" in each for each in found) == 2,
        folder,
    )


def read_generated_files(host):
    """Returns their owners, modes and checksums."""
    files = "/etc/barnabas/* /etc/systemd/system/barnabas*.service"
    return host.run(f"stat -c '%n %U %G %a' {files}; sha256sum {files}").output.splitlines()


def follow_on(operator, name, page, title):
    """Runs a section's first block on another host than the manual's."""
    return operator.follow(page, title, slice(1), [("host1.example", name)])
