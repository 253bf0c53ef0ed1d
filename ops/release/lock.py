"""The lock file of the image. As a program, rewrites it; the arguments go to `uv pip compile`."""

from __future__ import annotations

import re
import subprocess
import sys
import tomllib

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from ops.release import ROOT

LOCK_FILE = ROOT / "ops" / "docker" / "requirements.txt"
EXTRAS = ("client", "zookeeper")
"""kafka-console-producer and kafka-console-consumer need librdkafka, and ZooKeeper's logins need pure-sasl."""
_LINUX = {"sys_platform": "linux", "platform_machine": "x86_64", "python_version": "3.14"}


def requirements() -> list[str]:
    """Returns the requirements of the image and the package, which are for Linux."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    extras = [line for extra in EXTRAS for line in project["project"]["optional-dependencies"][extra]]
    lines = [*project["tool"]["hatch"]["metadata"]["hooks"]["custom"]["dependencies"], *extras]
    return [line for line in lines if (marker := Requirement(line).marker) is None or marker.evaluate(_LINUX)]


def unsatisfied(required: list[str], lock: str) -> list[str]:
    """Returns the requirements for which the lock file has no allowed version with a hash."""
    pins = re.findall(r"(?m)^([\w.-]+)==(\S+).*\\\n +--hash=sha256:", lock)
    return [
        str(requirement)
        for requirement in map(Requirement, required)
        if not any(name == canonicalize_name(requirement.name) and pin in requirement.specifier for name, pin in pins)
    ]


def main() -> int:
    options = ["--universal", "--python-version=3.14", "--generate-hashes", "--no-annotate", "--quiet"]
    command = [sys.executable, "-m", "uv", "pip", "compile", "-", *options, "--custom-compile-command=make lock"]
    command += [f"--output-file={LOCK_FILE}", *sys.argv[1:]]
    return subprocess.run(command, input="\n".join(requirements()), text=True, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
