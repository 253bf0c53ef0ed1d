"""`python -m tests.features.doctor.record ours|kafka [NAME...]`: records the observations of broken clusters."""

from __future__ import annotations

import sys
import tempfile
import time
from pathlib import Path

from admin.diagnosis.findings import findings
from tests.features.doctor.broken import SCENARIOS, broken, is_right, own_addresses, seen
from tests.support.cluster_snapshots import to_json

RECORDED = Path(__file__).parent / "recorded"


def say(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def without_machine(text: str, folder: str) -> str:
    """Returns a recording without the folder and the addresses that only this machine has."""
    for address in own_addresses():
        text = text.replace(address, "192.0.2.7")
    return text.replace(folder, "/site")


def main(whose: str, *names: str) -> int:
    wrong = 0
    for name in names or SCENARIOS:
        scenario = SCENARIOS[name]
        if scenario.only not in ("", whose):
            continue
        begun = time.monotonic()
        with tempfile.TemporaryDirectory() as folder, broken(whose, name, Path(folder)) as (site, _):
            snapshot = seen(site, scenario)
        as_expected = is_right(snapshot, scenario)
        wrong += not as_expected
        say(f"{whose} {name}: {'as expected' if as_expected else 'WRONG'} after {time.monotonic() - begun:.0f} s")
        if as_expected:
            (RECORDED / f"{name}-{whose}.json").write_text(f"{without_machine(to_json(snapshot).decode(), folder)}\n")
        else:
            say(f"  expected {sorted(scenario.kinds)} {scenario.advises}")
            for each in findings(snapshot):
                say(f"  {each.kind}: {each.text}\n    {each.remedy}")
    return min(wrong, 1)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
