"""The hook before `helm upgrade` and `helm rollback`. It fails, and says why, if the change could lose data or service.

Helm has not changed anything yet, so the modules and files in the ConfigMap are those of the running revision, which
may be of an earlier release. The arguments describe the next revision.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

CHART = Path("/etc/barnabas/chart")
TOPICS_AT_ONCE = 500


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("change", choices=("upgrade", "rollback"))
    parser.add_argument("--brokers", type=int, required=True)
    parser.add_argument("--controllers", nargs="+", required=True)
    options = parser.parse_args()
    if not (CHART / "settings.json").exists():
        return  # Argo CD runs the hook before the first installation too.
    sys.path.insert(0, str(CHART))
    from pod import identities, other_hosts, read_settings
    from properties import client_properties, read_password, write_properties

    settings = read_settings()
    found = identities(other_hosts("", settings))
    if all(each is not None and each["cluster_id"] is None for each in found.values()):
        return  # The pods wait with empty volumes, for example for a restore.
    write_properties("client.properties", client_properties(settings, read_password(settings)))
    if options.change == "upgrade":
        problems = list(upgrade_problems(found))
        advice = "Repair the cluster first. If this upgrade is the repair, set upgrade.allowUnhealthy=true."
    else:
        brokers_count = len(found) - len(settings["controllers"]) * settings["is_dedicated"]
        removed_controllers = [each for each in settings["controllers"] if each not in options.controllers]
        problems = list(rollback_problems(range(options.brokers, brokers_count), removed_controllers))
        advice = "Decommission these brokers first, or use `helm upgrade` with the earlier values and today's size."
    if problems:
        sys.exit(f"The {options.change} is refused: {'; '.join(problems)}. {advice}")


def upgrade_problems(identities: dict[str, Any]) -> Iterator[str]:
    silent = [host.partition(".")[0] for host, each in identities.items() if not (each and each["cluster_id"])]
    if silent:
        yield f"no node runs in {', '.join(silent)}"
        return
    rows, errors = barnabas("cluster", "health")
    if not rows:
        yield f"the cluster's health is unknown: {errors}"
    elif not rows[0]["is_healthy"]:
        yield f"`barnabas cluster health` reports {json.dumps(rows[0])}"


def rollback_problems(removed_brokers: Sequence[int], removed_controllers: Sequence[str]) -> Iterator[str]:
    if removed_controllers:
        yield f"it would remove the controllers {', '.join(removed_controllers)}, which would remain voters"
    elif removed_brokers:
        listed, errors = barnabas("topic", "list", "--internal")
        names = [each["topic"] for each in listed]
        topics = []
        for start in range(0, len(names), TOPICS_AT_ONCE):
            topics += barnabas("topic", "describe", "--", *names[start : start + TOPICS_AT_ONCE])[0]
        used = {broker for topic in topics for each in topic["partitions"] for broker in each["replicas"]}
        if errors or len(topics) != len(names):
            yield f"it would remove brokers, and their replicas are unknown: {errors or 'a topic cannot be described'}"
        elif with_data := [str(each) for each in removed_brokers if each in used]:
            yield f"it would remove the brokers {', '.join(with_data)}, which have replicas"


def barnabas(*words: str) -> tuple[list[Any], str]:
    """Returns the rows that a command prints, and its message if it fails."""
    done = subprocess.run(["barnabas", *words], capture_output=True, text=True, check=False)
    errors = (done.stderr.strip() or f"exit code {done.returncode}") if done.returncode else ""
    return [json.loads(line) for line in done.stdout.splitlines()], errors


if __name__ == "__main__":
    main()
