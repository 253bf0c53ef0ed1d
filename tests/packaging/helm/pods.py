"""Runs the first container of rendered pods as processes: a pod is a folder and a loopback address."""

import re
import shutil
import sys
from contextlib import ExitStack, closing
from http.client import HTTPConnection

from tests.support.launcher import ServerProcess
from tests.support.needs import needs_linux
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S

DOMAIN = "kafka-nodes.default.svc.cluster.local"
PORTS = ("9091", "9092", "9093", "9404")


class LocalPods(ExitStack):
    def __init__(self, folder, manifests):
        super().__init__()
        needs_linux("other systems have only one loopback address")
        self._folder = folder
        self._manifests = manifests
        self._ports = dict(zip(PORTS, free_ports(len(PORTS)), strict=True))
        names = manifests["ConfigMap", "kafka"]["data"]["pods"].split()
        self.addresses = {name: f"127.0.89.{number}" for number, name in enumerate(names, 1)}
        self.secrets = {}

    def spawn(self, name, *command):
        """With a command, this is like `kubectl exec`."""
        kind = "Job" if ("Job", name) in self._manifests else "Deployment"
        owner = ("StatefulSet", name.rpartition("-")[0]) if name in self.addresses else (kind, name)
        spec = self._manifests[owner]["spec"]["template"]["spec"]
        container = spec["containers"][0]
        if not (self._folder / name).exists():
            volumes = {each["name"]: each for each in spec["volumes"]}
            for mount in container["volumeMounts"]:
                self._mount(name, mount["mountPath"], volumes.get(mount["name"], {}))
        variables = {each["name"]: self._relocate(name, each.get("value", "")) for each in container["env"]}
        variables |= {"POD_NAME": name, "PATH": f"{sys.prefix}/bin:/usr/bin:/bin"}
        process = ServerProcess(self._folder / name, "exec.log" if command else "node.log")
        self.callback(process.kill)
        process.spawn(variables, command=[self._relocate(name, each) for each in command or container["command"]])
        return process

    def get(self, name, path):
        """Returns the body of a route on the pod's metrics port."""
        with closing(HTTPConnection(self.addresses[name], self._ports["9404"], timeout=DEADLINE_S)) as connection:
            connection.request("GET", path)
            return connection.getresponse().read().decode()

    def replace_with_empty_volume(self, process):
        process.kill()
        shutil.rmtree(process.directory)
        return self.spawn(process.directory.name)

    def _mount(self, pod, path, volume):
        folder = self._folder / pod / path.lstrip("/")
        folder.mkdir(parents=True)
        if "secret" in volume:
            files = self.secrets[volume["secret"]["secretName"]]
        elif "configMap" in volume:
            data = self._manifests["ConfigMap", volume["configMap"]["name"]]["data"]
            files = {key: self._relocate(pod, text) for key, text in data.items()}
            files["pod.py"] += f"\ndef host_of(pod, settings): return {self.addresses}[pod]\n"
        else:
            return
        (folder / "..data").mkdir()
        for key, text in files.items():
            (folder / "..data" / key).write_text(text)
            (folder / key).symlink_to(f"..data/{key}")

    def _relocate(self, pod, text):
        own = self.addresses.get(pod, "127.0.0.1")
        replacements = {
            **{f"{name}.{DOMAIN}": address for name, address in self.addresses.items()},
            "kafka.default.svc.cluster.local": self.addresses["kafka-0"],
            "://:": f"://{own}:",
            "0.0.0.0": own,
            '("", METRICS_PORT)': f'("{own}", METRICS_PORT)',
            "socket.has_dualstack_ipv6()": "False",
        }
        for old, new in replacements.items():
            text = text.replace(old, new)
        text = re.sub("|".join(PORTS), lambda found: str(self._ports[found[0]]), text)
        return re.sub("/(etc|run|var/lib)/barnabas", lambda found: f"{self._folder / pod}{found[0]}", text)
