"""Runs scenarios, and prints the outcomes other than `continues`, and how many sends each library has rejected."""

import argparse
import sys
import tempfile
from contextlib import closing
from pathlib import Path

from tests.faults.client_events.deployment import Deployment
from tests.faults.client_events.outcomes import CONTINUES
from tests.faults.client_events.scenarios import SCENARIOS
from tests.faults.client_events.table import record

STALL_S = 60
"""Longer than the session and request timeouts of every library."""


def run(name, auto_creation, directory, *, is_kafka):
    deployment = Deployment(directory, auto_creates=auto_creation == "on", is_kafka=is_kafka)
    with closing(SCENARIOS[name](deployment)) as events:
        for event in events:
            outcomes = deployment.observe(STALL_S)
            if is_kafka:
                record(event, auto_creation, outcomes)
            lines = [f"{library} {role}: {each}" for (role, library), each in outcomes.items() if each != CONTINUES]
            lines += [
                f"{each.name}: {len(each.rejected)} rejected" for each in deployment.applications if each.rejected
            ]
            sys.stdout.write("\n  ".join([f"{event}, auto-creation {auto_creation}", *lines]) + "\n")
            sys.stdout.flush()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=SCENARIOS, default=SCENARIOS)
    parser.add_argument("--auto-creation", nargs="+", choices=("off", "on"), default=("off", "on"))
    parser.add_argument("--kafka", action="store_true", help="run Apache Kafka, and add its outcomes to kafka.md")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keep the logs and data in this new folder")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        folder = (arguments.keep or Path(temporary)).resolve()
        for setting in arguments.auto_creation:
            for chosen in arguments.only:
                if chosen == "repair" and arguments.kafka:
                    continue
                run(chosen, setting, folder / f"{chosen}-{setting}", is_kafka=arguments.kafka)
