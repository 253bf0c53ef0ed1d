"""Renders the chart with Helm."""

import shutil
import subprocess

import yaml

from tests.support.needs import needs_tool
from tests.support.node import ROOT

CHART = ROOT / "ops/helm/barnabas"
EVERYTHING = (
    "tls.secretName=tls,auth.nodeSecretName=nodes,auth.usersSecretName=users,auth.acls=true,external.enabled=true,"
    "console.enabled=true,registry.enabled=true,metrics.podMonitor.enabled=true,spread.rackFromZone=true,"
    "networkPolicy.enabled=true,commonLabels.team=data,serviceAccount.annotations.role=backup,"
    "config.log\\.retention\\.bytes=10737418240"
)
WATCHED = "watch.enabled=true,watch.secretName=receivers"


def helm(*words):
    needs_tool(shutil.which("helm") is not None, "helm")
    return subprocess.run(["helm", *words], capture_output=True, text=True)


def render(values):
    done = helm("template", "kafka", CHART, "--namespace=default", f"--set={values}")
    assert done.returncode == 0, done.stderr
    return {(each["kind"], each["metadata"]["name"]): each for each in yaml.safe_load_all(done.stdout) if each}
