"""`make compose-test`, or `python -m tests.packaging.compose [PART]...`, which runs those checks whose names begin so.

    first-up        each Compose file without its image, and the README's commands for the cluster
    cluster         docker-compose.yml: three nodes and Prometheus, each killed under load
    secure          docker-compose.secure.yml: its user gets in, and nobody else
    recipes         the recipes of docs/start/containers.md for one node, and the advice of `doctor`
    remedies        the commands that `doctor` prints for the common incidents of each Compose file
    tiered          docker-compose.tiered.yml: records come back from its S3 server, which refuses MinIO's volume
    volumes         a volume on the data folder's parent; a cluster that loses one volume, and two
    restore         the loss of all volumes, and the manual's recipe for a restore
    discovery       brokers that find one another in ZooKeeper, under load: new addresses, lost disks, a lost ZooKeeper
    files           compose files written for Apache Kafka's images, with the name of the image changed
    testcontainers  the modules for Java and Python

Builds the image first. All is removed afterwards, or left running with --keep. Grafana is started only with --grafana:
its image is large. Where no registry is reached, give the variables PYTHON_IMAGE, PROMETHEUS_IMAGE and S3_IMAGE images
that are there already.
"""

from __future__ import annotations

import argparse
import sys
import time
import traceback

from tests.packaging.compose import (
    cluster,
    discovery,
    files,
    first_up,
    recipes,
    remedies,
    restore,
    secure,
    testcontainers,
    tiered,
    volumes,
)
from tests.packaging.compose.engine import IMAGE, Check, chosen, docker, say


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.packaging.compose", description="The image on a real Docker engine."
    )
    parser.add_argument("part", nargs="*", help="the beginning of a check's name, such as files/bitnami")
    parser.add_argument("--list", action="store_true", help="only tell the names of the checks")
    parser.add_argument("--no-build", action="store_true", help=f"take the image {IMAGE} as it is")
    parser.add_argument("--grafana", action="store_true", help="start Grafana too")
    parser.add_argument("--keep", action="store_true", help="leave what was started running")
    options = parser.parse_args()
    all_checks = [
        *first_up.checks(grafana=options.grafana),
        cluster.check(grafana=options.grafana, keep=options.keep),
        secure.check(keep=options.keep),
        *recipes.checks(),
        *remedies.checks(),
        *tiered.checks(),
        *volumes.checks(),
        restore.check(keep=options.keep),
        discovery.check(keep=options.keep),
        *files.checks(keep=options.keep),
        *testcontainers.checks(),
    ]
    checks = chosen(all_checks, options.part)
    if options.list:
        say("\n".join(check.name for check in checks))
        return 0
    if not options.no_build:
        say("building ...")
        docker("compose", "build", "--quiet")
    failed = [check.name for check in checks if not passes(check)]
    say(f"failed: {', '.join(failed)}" if failed else f"all is as it should be: {len(checks)} checks")
    return 1 if failed else 0


def passes(check: Check) -> bool:
    started = time.monotonic()
    try:
        seen = check.run()
    except AssertionError:
        say(f"FAILED {check.name}: {traceback.format_exc()}")
        return False
    say(f"{check.name}: {seen} ({time.monotonic() - started:.0f} s)")
    return True


if __name__ == "__main__":
    sys.exit(main())
