"""The tests of the features that use libraries, on each Python and with the oldest libraries allowed.

    python -m tests.packaging.pythons [--only-oldest] [--tests PATH ...] [PYTHON ...]

Without a PYTHON, the interpreters are found by name, such as `python3.15`. Each gets its own environment with the
newest libraries. The oldest libraries were built for the oldest Python, 3.14, and are tested only with it.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
EXTRAS = PROJECT["project"]["optional-dependencies"]
NAMES = tuple(f"python3.{minor}" for minor in range(14, 16))
OLDEST = "3.14"
TESTS = (
    "tests/unit",
    "tests/features/clients/test_pythons.py",
    "tests/features/sql",
    "tests/features/gateway",
    "tests/features/rest",
)


def version(python: str) -> str:
    """Returns the version, such as 3.15, or nothing if that Python is missing. A pyenv shim on the path may not
    work."""
    program = "import sys; print('%d.%d' % sys.version_info[:2])"
    try:
        return subprocess.run([python, "-c", program], capture_output=True, text=True, check=False).stdout.strip()
    except OSError:
        return ""


def oldest_libraries() -> list[str]:
    allowed = PROJECT["tool"]["hatch"]["metadata"]["hooks"]["custom"]["dependencies"]
    return [each.partition(";")[0].replace(">=", "==") for each in (*allowed, *EXTRAS["zookeeper"], *EXTRAS["sql"])]


def passes(python: str, libraries: list[str], tests: list[str]) -> bool:
    """Runs the tests in a new environment, whose libraries are those named and the newest of all others."""
    # The pinned packages check the sources, and have library requirements of their own.
    tools = [each for each in (*EXTRAS["test"], *EXTRAS["dev"]) if "==" not in each and each != "barnabas[test]"]
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run([python, "-m", "venv", directory], check=True)
        own = f"{directory}/bin/python"
        install = [own, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
        subprocess.run([*install, f"{ROOT}[zookeeper]", *libraries, *tools], check=True)
        run = [own, "-m", "pytest", "-q", "-n", "auto", "--dist", "loadgroup", "-p", "no:cacheprovider", *tests]
        return subprocess.run(run, cwd=ROOT, check=False).returncode == 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tests", nargs="+", default=[*TESTS], metavar="PATH")
    parser.add_argument("--only-oldest", action="store_true", help="leave out the newest libraries")
    parser.add_argument("pythons", nargs="*", metavar="PYTHON")
    options = parser.parse_args()
    versions = {each: version(each) for each in options.pythons or NAMES}
    missing = [each for each, found in versions.items() if not found]
    if len(missing) == len(versions) or (options.pythons and missing):
        parser.error(f"there is no {' or '.join(missing)}")
    rounds: list[tuple[str, list[str]]] = [
        (each, []) for each, found in versions.items() if found and not options.only_oldest
    ]
    rounds += [(each, oldest_libraries()) for each, found in versions.items() if found == OLDEST]
    if not rounds:
        parser.error(f"the oldest libraries need Python {OLDEST}")
    failed = []
    for python, libraries in rounds:
        name = f"{python} with the {'oldest' if libraries else 'newest'} libraries"
        sys.stdout.write(f"{name}\n")
        sys.stdout.flush()
        if not passes(python, libraries, options.tests):
            failed.append(name)
    sys.stdout.write(f"failed: {', '.join(failed) or 'none'}\n")
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main())
