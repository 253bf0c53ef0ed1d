"""Runs the setup commands in this process, on real files. Their services and requests go to `SimulatedCluster`."""

import io
import os
import socket
import sys
from contextlib import nullcontext, redirect_stderr, redirect_stdout
from functools import cache, lru_cache, partial
from pathlib import Path
from types import SimpleNamespace

from commands.connecting.connection import read_properties
from commands.main import build_main_parser
from commands.setup import grow, init, join, replace_key, service  # noqa: F401 - patched by name
from commands.setup.certificates import decode_authority
from commands.setup.cluster_key import read_key
from commands.setup.installation import Installation
from commands.setup.leftover_settings import CORDONED
from commands.setup.node_settings import load_config
from commands.setup.plan import Plan, SetupError
from commands.setup.services import Services
from config.cluster_settings import select_cluster_settings
from config.restore_keys import GENERATION
from tests.features.setup.nodes import FolderNode
from tests.features.setup.sequences.interruption import EXIT_CODE, Countdown
from tests.features.setup.sequences.simulated_cluster import SimulatedCluster, read_generation

_SKIPPED = (
    "allow_registry",
    "check_members_reachable",
    "check_own_ports",
    "check_ports_free",
    "give_vote",
    "lock_folder",
    "wait_for_login",
    "wait_until_each_can_stop",
    "warn_of_faulty_nodes",
)
_build_parser = cache(build_main_parser)


class KilledError(BaseException):
    """Has the command's output until then: a killed process runs no handler that could print more."""


class SimulatedClient(nullcontext):
    def __init__(self, cluster, key, addresses, *_):
        super().__init__(self)
        self.list_serving = partial(cluster.list_serving, key.authority.pem, list(addresses))

    def view(self):
        nodes = self.list_serving().items()
        return SimpleNamespace(nodes={id_: SimpleNamespace(address=each.spec.broker_address) for id_, each in nodes})

    fresh_view = view

    def retry(self, request):
        return request()


def _skip(*_, **__):
    return None


def _wait_until_clear(find_obstacle, *_, **__):
    """Nothing in the model changes by itself."""
    if obstacle := find_obstacle():
        raise SetupError(obstacle)


def _cache_by_content(read, find_file):
    """Parsing the same files again would take most of the test's time."""
    results = {}

    def cached(argument):
        content = find_file(argument).read_bytes()
        if content not in results:
            results[content] = read(argument)
        return results[content]

    return cached


class SimulatedMachines:
    def __init__(self, folder, monkeypatch):
        self.hosts = [FolderNode(folder / f"node{number}", 7000 + 10 * number) for number in (1, 2, 3)]
        self._cluster = SimulatedCluster()
        self._output = io.StringIO()
        self._countdown = Countdown(monkeypatch, self._interrupt)
        monkeypatch.chdir(folder)
        monkeypatch.setattr(os, "environ", {})
        monkeypatch.setattr(socket, "socket", None)  # A request that the model lacks must not leave the process.
        for name in ("fsync", "fdatasync"):
            monkeypatch.setattr(os, name, _skip, raising=False)
        read_cached = _cache_by_content(read_properties, Path)
        for module in ("commands.setup.file_changes", "commands.setup.installation", "tests.features.setup.nodes"):
            monkeypatch.setattr(f"{module}.read_properties", read_cached)
        modules = [each for name, each in sys.modules.items() if name.startswith("commands.setup.")]
        for name, replacement in self._list_replacements().items():
            users = [each for each in modules if name in vars(each)]
            assert users, f"no setup command uses {name}"
            for module in users:
                monkeypatch.setattr(module, name, replacement)

    def _list_replacements(self):
        cluster = self._cluster
        return dict.fromkeys(_SKIPPED, _skip) | {
            "load_config": _cache_by_content(load_config, lambda installation: installation.server_settings),
            "read_key": _cache_by_content(read_key, Path),
            "decode_authority": lru_cache(decode_authority),
            "find_services": self._find_services,
            "run_as_service": self._run_as_service,
            "choose_bind_address": lambda host: host,
            "measure_sync_s": lambda _: 0.001,
            "is_same_disk": lambda *_: False,
            "wait_until_clear": _wait_until_clear,
            "connect_with_key": partial(SimulatedClient, cluster),
            "is_node_at": lambda key, at: any(each.ca == key.authority.pem for each in cluster.find_nodes_at([at])),
            "has_active_controller": lambda *_: True,
            "read_membership": self._read_membership,
            "observe_votes": lambda client: self._read_membership(client).votes,
            "read_broker_settings": lambda client, node, *_: self._cluster.describe_settings(
                client.list_serving()[node]
            ),
            "ask_for_settings": lambda client, node: select_cluster_settings(client.list_serving()[node].settings),
            "read_dynamic_settings": lambda client, node: cluster.list_usable_settings(client.list_serving()[node]),
            "alter_configs": lambda _, resource, *changes: cluster.alter_settings(int(resource.name), *changes),
            "all_topics": lambda _: [],
            "list_users": lambda _: ([], []),
            "can_log_in": lambda *_: True,
            "read_key_serial": lambda _: cluster.key_serial,
            "describe_lockouts": lambda *_: [],
            "set_built_in_users": lambda _, key: setattr(cluster, "key_serial", key.serial),
            "read_image": lambda _, point: point,
            "find_key_serial": lambda point: point.metadata_offset,
            "find_restorable_point": lambda _, latest, *__: latest.number,
            "wait_for_backup": lambda *_: _wait_until_clear(cluster.back_up),
            "SalvagedMetadata": self._read_metadata,
        }

    def _read_membership(self, client):
        return self._cluster.describe_members(
            {id_: self._cluster.describe_settings(each) for id_, each in client.list_serving().items()}
        )

    def _read_metadata(self, _, folder):
        generation = read_generation(Path(folder))
        configs = SimpleNamespace(of_cluster=lambda: {GENERATION: generation or ""})
        return SimpleNamespace(end_offset=generation is not None, image=SimpleNamespace(configs=configs))

    def _find_services(self, installation):
        cluster = self._cluster
        node = SimpleNamespace(
            log_hint="",
            is_running=lambda: installation.folder in cluster.running,
            start=lambda: cluster.start(installation),
            stop=lambda: self.kill(installation),
            read_last_lines=lambda: cluster.last_error,
        )
        return Services(node, SimpleNamespace(is_running=_skip, start=_skip, stop=_skip))

    def _run_as_service(self, installation, command, *_, **__):
        {"format": self._cluster.format, "restore": self._cluster.restore, "doctor": _skip}[command](installation)
        return ""

    def _interrupt(self):
        raise KilledError(self._output.getvalue())

    def run(self, host, words, variables, changes_max):
        self._output, self._countdown.changes_left = io.StringIO(), changes_max
        if 0 < len(self._cluster.running) < len(self._cluster.registered):
            self._cluster.back_up()  # The lost node may have been the only one with another backup.
        os.environ.clear()
        os.environ.update(variables, BARNABAS_DIR=str(host.folder))
        try:
            with redirect_stdout(self._output), redirect_stderr(self._output):
                if words == ["cluster", "grow"]:
                    code = self._grow(host)
                elif words[0] in ("cluster", "config"):
                    code = self._change_cluster(words)
                else:
                    options = _build_parser()[0].parse_args(words)
                    code = options.run(options)
        except KilledError as error:
            return EXIT_CODE, str(error)
        return code, self._output.getvalue()

    def _grow(self, host):
        """Runs only the part of the command that changes the host, because the model has no partitions."""
        local = grow._find_local_node(Plan(), None, Installation(None).read_key().cluster_id)
        self._cluster.voters = set(self._cluster.registered)
        grow._plan_local_node(local, self._read_membership(local.connect()))
        local.plan.execute(is_dry_run=False)
        return 0

    def _change_cluster(self, words):
        """Models only the lasting effects of these commands."""
        match words:
            case ["cluster", "decommission", node, "--yes", *directory]:
                self._cluster.alter_settings(int(node), {CORDONED: directory[-1] if directory else "*"})
            case ["cluster", "unregister", node, "--yes"]:
                del self._cluster.registered[int(node)]
            case ["config", "set", "broker", node, setting]:
                self._cluster.alter_settings(int(node), dict([setting.split("=")]))
            case ["config", "unset", "broker", node, name]:
                self._cluster.alter_settings(int(node), {}, [name])
            case _:
                raise AssertionError(f"the model lacks {words}")
        return 0

    def kill(self, host):
        self._cluster.running.pop(host.folder, None)

    def find_process(self, host):
        return getattr(self._cluster.running.get(host.folder), "process", None)

    def list_directories(self, host, node_id):
        return set(map(str, self._cluster.running[host.folder].directories))

    def list_cordoned(self, host, node_id):
        cordon = self.read_dynamic_settings(host, node_id).get(CORDONED)
        return self.list_directories(host, node_id) if cordon == "*" else set(cordon.split(",") if cordon else ())

    def read_dynamic_settings(self, host, node_id):
        return self._cluster.list_usable_settings(self._cluster.running[host.folder])

    def wait_until(self, condition):
        assert condition()

    def back_up(self, host, value):
        self._cluster.last_value = value
        failure = self._cluster.back_up()
        assert failure is None, f"the backup fails: {failure}"

    def read_last_value(self, host):
        return self._cluster.last_value
