"""Compile the optional C extension in protocol/native into a shared library.

Called by the build hook (hatch_build.py) for wheels and editable installs, and by hand after a change to a C file:
`python ops/build_native.py`. Without a compiler or Python's headers, nothing is built and an existing library is
kept. If there is none, the pure Python version is used. The reason is printed and the installation continues. The
library uses Python's limited API, so one build works with every Python from 3.14.
"""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

SOURCE = Path("protocol/native/module.c")
TARGET = Path("protocol/native/_native.abi3.so")


def build_native(root: Path, target: Path | None = None) -> Path | None:
    """Returns the library's path (`target`, or by default next to its source), or None if the build failed."""
    source, target = root / SOURCE, target or root / TARGET
    temporary = target.with_suffix(f".{os.getpid()}.tmp")
    chosen = os.environ.get("CC")
    compiler = shlex.split(chosen or sysconfig.get_config_var("CC") or "cc")
    if not chosen and shutil.which(compiler[0]) is None:
        compiler = ["cc"]  # The compiler that built Python may not be installed on this machine.
    command = [*compiler, "-std=gnu23", "-O2", "-fPIC", "-shared", "-pthread", "-fvisibility=hidden"]
    command += ["-Wall", "-Wextra"]
    if sys.platform == "darwin":
        command += ["-undefined", "dynamic_lookup"]
    command += [f"-I{sysconfig.get_path('include')}", str(source), "-o", str(temporary)]
    try:
        result = subprocess.run(command, capture_output=True, text=True, timeout=900, check=False)
        if result.returncode == 0:
            # A rename, so that a process that has the old library mapped is not disturbed.
            temporary.replace(target)
            return target
        _report(f"{shlex.join(command)}\n{result.stderr}")
    except (OSError, subprocess.SubprocessError) as error:
        _report(f"{error}")
    finally:
        temporary.unlink(missing_ok=True)
    return None


def _report(text: str) -> None:
    sys.stderr.write(f"barnabas: no new C extension; without one the pure version will be used: {text}\n")


if __name__ == "__main__":
    sys.exit(0 if build_native(Path(__file__).resolve().parent.parent) else 1)
