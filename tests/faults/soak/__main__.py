from __future__ import annotations

import argparse
import signal
import sys
import tempfile
from contextlib import closing
from pathlib import Path

from tests.faults import soak
from tests.faults.soak.events import Events
from tests.faults.soak.installation import CURRENT, Installation, install_release
from tests.faults.soak.ledger import Ledger
from tests.faults.soak.monitor import monitoring
from tests.faults.soak.verdict import false_alarms, log_alarms, missing_messages, trends, watcher_alarms
from tests.support.long_runs import say
from tests.support.releases import PREVIOUS_RELEASE

# The pause after each fault is longer than verdict.GRACE_S, by enough for each monitor to take a sample.
PLAN = """
    120 upgrade 75 check kill 75 freeze:1 75 renew_certificates renew_password 30 more_partitions 45 store_away 75
    verify kill_all 75 recreate_topic 75 add_broker 75 remove_broker 75 replace_disk 75 check maintenance 75 freeze 75
    recreate_topic_during_restart 75 kill_all_one_late 75 redeploy 240 verify drain check restore check resume 75
    saturate_cpus saturate_disks 75 rolling_restart 75 drain check verify
"""


def main() -> int:
    parser = argparse.ArgumentParser(description=soak.__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("steps", nargs="*", default=PLAN.split(), help="events of events.py, and seconds to wait")
    parser.add_argument("--steady", type=int, metavar="MINUTES")
    parser.add_argument("--judge", type=Path, metavar="DIRECTORY")
    parser.add_argument("--slowdown", type=float, default=1, help="divides the load")
    parser.add_argument("--release", default=PREVIOUS_RELEASE, help="the commit that runs until the step `upgrade`")
    options = parser.parse_args()
    directory = options.judge or Path(tempfile.mkdtemp(prefix="barnabas-soak-"))
    say(f"logs and samples are in {directory}")
    if not options.judge:
        steps = [str(options.steady * 60), "drain", "check"] if options.steady else options.steps
        program = install_release(options.release, directory) if "upgrade" in steps else CURRENT
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        with closing(Installation(directory, program, options.slowdown)) as site:
            events = Events(site)
            events.perform("install")
            with monitoring(site, options.slowdown):
                for step in steps:
                    events.perform(step)
            site.ledger.add("end", is_steady=bool(options.steady))
    problems = judge(directory)
    for problem in problems:
        say(f"PROBLEM: {problem}")
    say("failed" if problems else "passed")
    return 1 if problems else 0


def judge(directory: Path) -> list[str]:
    ledger = Ledger(directory)
    problems = [row["text"] for row in ledger.rows("problems")]
    ends = ledger.rows("end")
    alarms = [*ledger.rows("alarms"), *watcher_alarms(ledger.rows("messages"))]
    for log in directory.glob("node*/node.log"):
        alarms += log_alarms(log.parent.name, log.read_text(errors="replace"))
    problems += false_alarms((each for each in alarms if not ends or each["at"] < ends[0]["at"]), ledger.rows("events"))
    if not ends:
        return [*problems, "the run has not reached its end"]
    problems += missing_messages(ledger.rows("messages"), ledger.rows("events"))
    if ends[0]["is_steady"]:
        for trend in trends(ledger.rows("resources")):
            say(str(trend))
            if trend.is_growing:
                problems.append(f"still growing: {trend}")
    return problems


if __name__ == "__main__":
    sys.exit(main())
