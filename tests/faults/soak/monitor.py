"""Samples the nodes' resources, and every alarm that an operator would see."""

from __future__ import annotations

import json
import re
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from http.client import HTTPException

import psutil

from tests.faults.soak.installation import Installation
from tests.support.launcher import ROOT
from tests.support.metrics_page import scrape
from tests.support.prometheus import running_prometheus
from tests.support.watcher import running_receiver, running_watcher

SAMPLE_S = 15
ACTIVE_SAFEGUARD = re.compile(r"^(barnabas_safeguards_active\S*) (?!0(?:\.0)?$)", re.M)


@contextmanager
def monitoring(site: Installation, slowdown: float) -> Iterator[None]:
    configuration = {
        "global": {"scrape_interval": "10s", "evaluation_interval": "10s"},
        "rule_files": [str(ROOT / "ops/prometheus/alerts.yml")],
        "scrape_configs": [{"job_name": "barnabas", "file_sd_configs": [{"files": [str(site.targets_file)]}]}],
    }
    ends = threading.Event()

    def repeat(sample, pause_s):
        while not ends.wait(pause_s):
            try:
                sample(site)
            except Exception as error:
                site.ledger.add("alarms", source="monitor", kind=type(error).__name__, text=repr(error))

    options = ("--command-config", site.directory / "admin.properties", "--interval=10s", "--hold=30s")
    with (
        running_prometheus(json.dumps(configuration), site.directory) as prometheus,
        running_receiver(lambda message: site.ledger.add("messages", **message)) as receiver,
        running_watcher(
            site.directory, *options, "--ignore", "dead-letters-unread", "--webhook", receiver.url
        ) as watcher,
    ):
        jobs = [
            (_sample_nodes, SAMPLE_S),
            (partial(_sample_alerts, prometheus), SAMPLE_S),
            (lambda site: _sample_process(site, "watcher", psutil.Process(watcher.pid)), SAMPLE_S),
            (_ask_doctor, 20 * slowdown),
        ]
        threads = [threading.Thread(target=repeat, args=job) for job in jobs]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            ends.set()
            for thread in threads:
                thread.join()


def _sample_nodes(site):
    for node in site.nodes.values():
        if (process := node.process) is None:
            continue
        try:
            page = scrape(node.metrics_port).decode()
            parent = psutil.Process(process.pid)
            _sample_process(site, f"node{node.id}", parent, series=len(re.findall(r"^\w", page, re.M)))
            children = parent.children(recursive=True)
        except (OSError, HTTPException, psutil.Error) as error:
            site.ledger.add("alarms", source="monitor", kind="no-metrics", text=f"node {node.id}: {error}")
            continue
        for safeguard in ACTIVE_SAFEGUARD.findall(page):
            site.ledger.add("alarms", source="safeguard", kind=safeguard, text=f"node {node.id}")
        for child in children:
            with suppress(psutil.Error):  # Some children run only for a moment.
                if role := re.search(r"(\w+)-for-node", " ".join(child.cmdline())):
                    _sample_process(site, f"node{node.id}/{role[1]}", child)


def _sample_process(site, name, process, **more):
    site.ledger.add(
        "resources",
        name=name,
        pid=process.pid,
        memory_mb=round(process.memory_info().rss / 2**20, 1),
        descriptors=process.num_fds(),
        threads=process.num_threads(),
        cpu_s=round(sum(process.cpu_times()[:2]), 1),
        **more,
    )


def _sample_alerts(prometheus, site):
    for alert in prometheus.api("alerts")["alerts"]:
        # The workers reject some jobs on purpose, and their dead letters are read only at the end.
        if alert["state"] == "firing" and alert["labels"]["alertname"] != "DeadLettersUnread":
            text = alert["annotations"]["description"]
            site.ledger.add("alarms", source="alert", kind=alert["labels"]["alertname"], text=text)


def _ask_doctor(site):
    begun = time.time()
    done = site.attempt("doctor", "--json")
    warnings = [each for each in map(json.loads, done.stdout.splitlines()) if each["severity"] != "note"]
    if done.returncode and not warnings:
        warnings = [{"kind": "failed", "text": done.stderr, "remedy": ""}]
    for each in warnings:
        text = f"{each['text']} {each['remedy']}"
        site.ledger.add("alarms", begun=begun, source="doctor", kind=each["kind"], text=text)
