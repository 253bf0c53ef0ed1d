"""A real Kubernetes with one host, in namespaces of its own. It needs root, and the programs in `PROGRAMS`.

No image is pulled or built. The image `barnabas` is nearly empty, and the runtime mounts this machine's /usr, Python
and this checkout into each container, read-only.
"""

from __future__ import annotations

import hashlib
import io
import json
import os
import shutil
import signal
import subprocess
import sys
import tarfile
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.support.needs import needs_tool
from tests.support.node import ROOT
from tests.support.waiting import wait_until

PROGRAMS = (
    *("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet", "kubectl"),
    *("coredns", "helm", "containerd", "runc", "iptables", "cc", "/usr/lib/cni/bridge"),
)
HOST = "10.88.0.1"
DEADLINE_S = 180
PAUSE = "#include <signal.h>\n#include <unistd.h>\nint main(void) { signal(SIGTERM, _exit); for (;;) pause(); }"
MOUNTS = {"/usr": "/usr", sys.base_prefix: sys.base_prefix, "/venv": sys.prefix, "/checkout": str(ROOT)}
"""This machine's folders, by their path in a container. The chart's volume on /tmp would hide a checkout in there."""


class Kubernetes:
    def __init__(self, directory, process):
        self.directory = directory
        self._process = process
        self._volumes = 0

    def command(self, *words):
        """Returns a command line that runs in the cluster's network, with its DNS."""
        return ["nsenter", f"--target={self._process.pid}", "--net", "--mount", f"--wd={ROOT}", *map(str, words)]

    def run(self, *words, stdin=None, check=True):
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.directory)}
        environment["KUBECONFIG"] = str(self.directory / "kubeconfig")
        done = subprocess.run(
            self.command(*words), input=stdin, env=environment, capture_output=True, text=True, timeout=DEADLINE_S + 30
        )
        assert not check or done.returncode == 0, f"{words}\n{done.stdout}{done.stderr}"
        return done

    def kubectl(self, *words, **options):
        return self.run("kubectl", *words, **options).stdout

    def get(self, *words):
        return json.loads(self.kubectl("get", *words, "-o", "json"))

    def delete_pods(self, *names, grace_period_s=-1):
        """Returns once they are gone. kubectl's own wait can mistake a pod's replacement for it, and then never ends
        (kubernetes/kubernetes#135562)."""

        def find_uids():
            return {each["metadata"]["uid"] for each in self.get("pods")["items"] if each["metadata"]["name"] in names}

        deleted = find_uids()
        self.kubectl("delete", "pod", *names, "--wait=false", f"--grace-period={grace_period_s}")
        wait_until(lambda: deleted.isdisjoint(find_uids()), f"the end of {names}", DEADLINE_S)

    def add_volumes(self, count):
        """Creates empty local volumes that belong to root, as a provisioner would."""
        items = []
        for _ in range(count):
            self._volumes += 1
            path = self.directory / f"volume{self._volumes}"
            (path / "lost+found").mkdir(parents=True)
            host = {"key": "kubernetes.io/hostname", "operator": "Exists"}
            spec = {
                "capacity": {"storage": "10Gi"},
                "accessModes": ["ReadWriteOnce"],
                "local": {"path": str(path)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [host]}]}},
            }
            items.append(
                {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": path.name}, "spec": spec}
            )
        self.kubectl("create", "-f-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))

    def add_shared_volume(self, name):
        """Creates a claim that all pods can mount, like one of NFS."""
        path = self.directory / name
        path.mkdir()
        path.chmod(0o777)
        common = {"accessModes": ["ReadWriteMany"], "storageClassName": "shared"}
        specs = {
            "PersistentVolume": {**common, "capacity": {"storage": "1Gi"}, "hostPath": {"path": str(path)}},
            "PersistentVolumeClaim": {**common, "resources": {"requests": {"storage": "1Gi"}}},
        }
        for kind, spec in specs.items():
            manifest = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
            self.kubectl("create", "-f-", stdin=json.dumps(manifest))

    def report(self):
        text = self.kubectl("get", "pods,events", "-o", "wide", check=False)[-6000:]
        for pod in self.kubectl("get", "pods", "-o", "name", check=False).split():
            text += f"\n== {pod}\n" + self.kubectl("logs", pod, "--tail=25", check=False)
        return text


@contextmanager
def running_kubernetes(directory):
    missing = [each for each in PROGRAMS if shutil.which(each) is None]
    needs_tool(os.getuid() == 0 and not missing, f"root, and these programs: {', '.join(missing)}")
    directory.mkdir()
    _write_images(directory)
    cgroups_before = _container_cgroups()
    namespaces = ["unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]
    with (directory / "start.log").open("w") as log:
        process = subprocess.Popen(
            [*namespaces, "bash", Path(__file__).with_suffix(".sh"), directory], stdout=log, stderr=log
        )
    cluster = Kubernetes(directory, process)
    try:
        wait_until(lambda: (directory / "started").exists() or process.poll() is not None, "Kubernetes", DEADLINE_S)
        assert process.poll() is None, (directory / "start.log").read_text()
        wait_until(lambda: "default" in cluster.kubectl("get", "serviceaccounts"), "its controllers", DEADLINE_S)
        # Pods that break the strictest Pod Security Standard are rejected.
        cluster.kubectl("label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
        try:
            yield cluster
        finally:
            # A fixture does not learn whether its test has failed, and pytest shows this only then.
            sys.stdout.write(cluster.report())
    finally:
        # unshare exits once process 1 has, and with it every other process of the namespace.
        for child in (
            Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
            if process.poll() is None
            else ()
        ):
            os.kill(int(child), signal.SIGKILL)
        process.wait()
        for each in _container_cgroups() - cgroups_before:
            with suppress(OSError):  # It is still in use.
                each.rmdir()


def _container_cgroups():
    root = Path("/sys/fs/cgroup")
    return {*root.glob("k8s.io/*/"), *root.glob("*/k8s.io/*/")}


def _write_images(directory):
    subprocess.run(["cc", "-static", "-xc", "-", "-o", directory / "pause"], input=PAUSE, text=True, check=True)
    _write_image(
        directory / "pause.tar", "localhost/pause:1", {"pause": (directory / "pause").read_bytes()}, ["/pause"]
    )
    files = {name: f"usr/{name}" for name in ("bin", "sbin", "lib", "lib64")}
    files["etc/nsswitch.conf"] = b"hosts: files dns\n"
    files["etc/passwd"] = b"barnabas:x:1000:1000::/var/lib/barnabas:/bin/bash\n"
    files["opt/bin/barnabas"] = b'#!/bin/sh\nexec python3 -P -m barnabas "$@"\n'
    _write_image(directory / "barnabas.tar", "localhost/barnabas:test", files, ["barnabas"])
    spec = json.loads(subprocess.run(["ctr", "oci", "spec"], capture_output=True, check=True).stdout)
    spec["process"].pop("rlimits", None)
    spec["mounts"] += [
        {"destination": destination, "source": source, "type": "bind", "options": ["rbind", "ro"]}
        for destination, source in MOUNTS.items()
    ]
    (directory / "runtime.json").write_text(json.dumps(spec))


def _write_image(path, name, files, command):
    """Writes an archive like that of `docker save`. The environment and user are those of the Dockerfile."""
    layer = _archive(files)
    environment = ["KAFKA_METRICS_HOST=0.0.0.0", "KAFKA_HOME=/opt/kafka"]
    environment += ["PATH=/opt/bin:/venv/bin:/usr/bin", "PYTHONPATH=/checkout"]
    config = {
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine],
        "os": "linux",
        "config": {"Cmd": command, "Env": environment, "User": "1000"},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    parts = {"config.json": json.dumps(config).encode(), "manifest.json": json.dumps(manifest).encode()}
    path.write_bytes(_archive({**parts, "layer.tar": layer}))


def _archive(files):
    """A value is a file's bytes, or the target of a link."""
    with tarfile.open(fileobj=(buffer := io.BytesIO()), mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.mode = 0o755
            if isinstance(content, str):
                entry.type, entry.linkname = tarfile.SYMTYPE, content
                archive.addfile(entry)
            else:
                entry.size = len(content)
                archive.addfile(entry, io.BytesIO(content))
    return buffer.getvalue()
