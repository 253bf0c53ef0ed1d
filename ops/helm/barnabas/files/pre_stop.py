"""The preStop hook: delays SIGTERM until this node can stop without an outage, or until the time is up.

Several pods may be told to stop at once, for example by an update and a drain. So each announces its intent first, then
reads that of the others, and asks whether all nodes with an intent can stop together. After a refusal it withdraws its
intent for a random time, so that one of them gets through.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import socket
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from pod import get, identities, other_hosts, read_settings

LOCAL = "127.0.0.1"
INTENT_S = 120
"""Longer than a check and the delivery of SIGTERM. From then on, the node itself reports that it is stopping."""
CHECK_TIMEOUT_S = 20.0
PAUSE_S = (0.5, 4.0)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--timeout", type=float, required=True)
    parser.add_argument("--allow-single-replica", action="store_true")
    parser.add_argument("--allow-min-isr-equals-replicas", action="store_true")
    options = parser.parse_args()
    pod, settings = os.environ["POD_NAME"], read_settings()
    deadline = time.monotonic() + options.timeout
    reported = None
    while not _is_uninstalled(settings):
        reason = why_wait(
            pod,
            settings,
            allows_single_replica=options.allow_single_replica,
            allows_min_isr_equals_replicas=options.allow_min_isr_equals_replicas,
        )
        if reason is None:
            return
        if time.monotonic() + PAUSE_S[1] >= deadline:
            _log(f"stopping after {options.timeout:g} s, although {reason}")
            raise SystemExit(f"stopping although {reason}")  # Kubernetes shows this as a FailedPreStopHook event.
        get(LOCAL, "/stop-intent?seconds=0")
        if reason != reported:
            _log(f"waiting: {reason}")
            reported = reason
        time.sleep(random.uniform(*PAUSE_S))


def why_wait(
    pod: str, settings: dict[str, Any], *, allows_single_replica: bool, allows_min_isr_equals_replicas: bool = False
) -> str | None:
    """Announces the intent to stop, and returns None if the node may do so."""
    status, text = get(LOCAL, f"/stop-intent?seconds={INTENT_S}", CHECK_TIMEOUT_S)
    if status != 200:
        return None  # The node has not started, or hangs.
    own = json.loads(text)
    others = {host: each for host, each in identities(other_hosts(pod, settings)).items() if each}
    leaving = [own, *(each for each in others.values() if each.get("is_stopping"))]
    stopping = sorted({each["node"] for each in leaving})
    nodes = {LOCAL: own, **others}
    # A dedicated controller has no credentials to ask a broker for its disks.
    needs_broker = any(each.get("is_broker") for each in leaving)
    hosts = sorted(nodes, key=lambda host: needs_broker and not nodes[host].get("is_broker"))
    # A node that is not ready cannot tell, but the others may still need its vote.
    ready = next((host for host in hosts if get(host, "/readyz")[0] == 200), None)
    if ready is None:
        _log("no node is ready, so waiting would protect nothing")
        return None
    query = f"nodes={','.join(map(str, stopping))}&allow-single-replica={str(allows_single_replica).lower()}"
    query += f"&allow-min-isr-equals-replicas={str(allows_min_isr_equals_replicas).lower()}"
    status, text = get(ready, f"/can-stop?{query}", CHECK_TIMEOUT_S)
    if status == 200:
        _log(text)
        return None
    return text


def _is_uninstalled(settings: dict[str, Any]) -> bool:
    """Whether the headless service is gone. The last pods of a deleted release could never pass the check."""
    try:
        socket.getaddrinfo(f"{settings['domain']}.", None)
    except socket.gaierror as error:
        return error.errno == socket.EAI_NONAME  # not a failure of DNS
    return False


def _log(text: str) -> None:
    """Writes to the container's log, because Kubernetes discards the output of a hook."""
    with suppress(OSError), Path("/proc/1/fd/2").open("a") as log:
        log.write(f"preStop: {text}\n")


if __name__ == "__main__":
    main()
