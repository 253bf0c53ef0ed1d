"""Holds back a node that has lost its volume: wait_for_quorum.py NODE_ID MARKER_FILE. See `guard_lost_volume`.

It exits once the other voters have a leader, and all of them have caught up with it. Each then has all committed
metadata, so the empty node's vote can elect none that lacks some. It also exits if the operator removes the marker.
"""

import json
import subprocess
import sys
import time
from pathlib import Path

RETRY_S = 2.0


def find_obstacle(node_id: int) -> str | None:
    done = subprocess.run(["barnabas", "cluster", "health", "--json"], capture_output=True, text=True, check=False)
    try:
        health = json.loads(done.stdout)
    except ValueError:
        return done.stderr.strip().rpartition("\n")[2].removeprefix("barnabas: ") or "`barnabas cluster health` fails"
    if not health.get("has_quorum"):
        return "they have no quorum"
    missing = {*health["voters_down"], *health["voters_lagging"]} - {node_id}
    return f"controller {min(missing)} is down or lags" if missing else None


def log(text: str) -> None:
    sys.stderr.write(f"barnabas: {text}\n")


def main() -> None:
    node_id = int(sys.argv[1])
    marker = Path(sys.argv[2])
    log(
        f"node {node_id} has had data, and its volume is not formatted now. It waits until all other controllers run, "
        "because its vote could otherwise erase topics. If several volumes are lost, see 'A lost volume' in "
        "docs/start/containers.md"
    )
    reported = None
    while marker.exists() and (obstacle := find_obstacle(node_id)) is not None:
        if obstacle != reported:
            log(f"waiting for the other controllers: {obstacle}")
            reported = obstacle
        time.sleep(RETRY_S)
    marker.touch()
    log(f"node {node_id} rejoins the cluster")


if __name__ == "__main__":
    main()
