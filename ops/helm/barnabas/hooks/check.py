"""The hook before `helm upgrade` and `helm rollback`. It fails, and says why, if the change could lose data or service.

Helm has not changed anything yet, so the modules and files in the ConfigMap are those of the running revision, which
may be of an earlier release. The arguments describe the next revision.

Argo CD only renders the chart, so the `lookup` rules of validate.yaml find nothing there, and every sync is an upgrade,
including the first one and a rollback. So this hook refuses all that those rules do.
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
    parser.add_argument("--protocol", required=True)
    parser.add_argument("--allow-unhealthy", action="store_true")
    parser.add_argument("--allow-scale-down", action="store_true")
    options = parser.parse_args()
    if not (CHART / "settings.json").exists():
        return  # Nothing is installed yet.
    sys.path.insert(0, str(CHART))
    if problem := next(problems(options), None):
        sys.exit(f"The {options.change} is refused: {problem}.")


def problems(options: argparse.Namespace) -> Iterator[str]:
    from pod import identities, other_hosts, read_settings

    settings = read_settings()
    found = identities(other_hosts("", settings))
    if all(each is not None and each["cluster_id"] is None for each in found.values()):
        return  # The pods wait with empty volumes, for example for a restore.
    if removed_controllers := [each for each in settings["controllers"] if each not in options.controllers]:
        yield (
            f"it would remove the controllers {', '.join(removed_controllers)}, which would remain voters. "
            "Keep today's layout and controllers.replicas"
        )
    if options.protocol != settings["protocol"] and len(options.controllers) > 1:
        yield (
            "a rolling update cannot switch TLS or authentication, because old and new pods could not reach each "
            "other. Uninstall the release, keep its volumes, and install it again"
        )
    brokers_count = len(found) - len(settings["controllers"]) * settings["is_dedicated"]
    if removed_brokers := range(options.brokers, brokers_count):
        if problem := removal_problem(removed_brokers):
            yield f"{problem}. Decommission these brokers first, or keep today's brokers.replicas"
        if not options.allow_scale_down:
            yield f"it would remove the brokers from id {options.brokers} on, which needs brokers.allowScaleDown=true"
    if not options.allow_unhealthy and (problem := health_problem(found)):
        yield f"{problem}. Repair the cluster first. If this upgrade is the repair, set upgrade.allowUnhealthy=true"


def health_problem(identities: dict[str, Any]) -> str | None:
    silent = [host.partition(".")[0] for host, each in identities.items() if not (each and each["cluster_id"])]
    if silent:
        return f"no node runs in {', '.join(silent)}"
    rows, errors = barnabas("cluster", "health")
    if not rows:
        return f"the cluster's health is unknown: {errors}"
    return None if rows[0]["is_healthy"] else f"`barnabas cluster health` reports {json.dumps(rows[0])}"


def removal_problem(brokers: Sequence[int]) -> str | None:
    listed, errors = barnabas("topic", "list", "--internal")
    names = [each["topic"] for each in listed]
    topics = []
    for start in range(0, len(names), TOPICS_AT_ONCE):
        topics += barnabas("topic", "describe", "--", *names[start : start + TOPICS_AT_ONCE])[0]
    if errors or len(topics) != len(names):
        return f"it would remove brokers, and their replicas are unknown: {errors or 'a topic cannot be described'}"
    used = {broker for topic in topics for each in topic["partitions"] for broker in each["replicas"]}
    with_data = [str(each) for each in brokers if each in used]
    return f"it would remove the brokers {', '.join(with_data)}, which have replicas" if with_data else None


def barnabas(*words: str) -> tuple[list[Any], str]:
    """Returns the rows that a command prints, and its message if it fails."""
    from pod import read_settings
    from properties import client_properties, read_password, write_properties

    settings = read_settings()
    try:
        password = read_password(settings)
    except FileNotFoundError:
        return [], "auth.nodeSecretName names no Secret with the key `password`"
    write_properties("client.properties", client_properties(settings, password))
    done = subprocess.run(["barnabas", *words], capture_output=True, text=True, check=False)
    errors = (done.stderr.strip() or f"exit code {done.returncode}") if done.returncode else ""
    return [json.loads(line) for line in done.stdout.splitlines()], errors


if __name__ == "__main__":
    main()
