"""A Python for ARM64 that runs under QEMU, with Barnabas's libraries and its C extension.

    python -m tests.packaging.arm64.environment /tmp/arm64 && /tmp/arm64/bin/emulated-python -m barnabas serve

The interpreter comes from conda-forge, so the host needs neither root nor packages of another architecture. QEMU keeps
the host's page size and its strong memory ordering, and says nothing about speed.
"""

from __future__ import annotations

import importlib.metadata
import os
import shlex
import subprocess
import sys
from pathlib import Path
from typing import Final

from ops.build_native import TARGET

ROOT: Final = Path(__file__).resolve().parents[3]
COMPILER: Final = "aarch64-linux-gnu-gcc"
EMULATOR: Final = "qemu-aarch64"
TOOLS: Final = (COMPILER, EMULATOR, "micromamba")
PYTHON_VERSION: Final = "3.14"
PROCESSOR: Final = "cortex-a72"
"""ARMv8.0, as in a Raspberry Pi 4, so that a newer instruction fails."""
TEST_LIBRARIES: Final = (
    *("pytest", "pytest-asyncio", "pytest-timeout", "pytest-xdist", "hypothesis"),
    *("abi3info", "aiokafka", "kafka-python", "psutil", "python-snappy", "trustme"),
)
PLATFORMS: Final = ("manylinux2014_aarch64", *(f"manylinux_2_{minor}_aarch64" for minor in range(17, 35)))


def create_environment(directory: Path) -> Path:
    """Returns a program that starts the emulated Python."""
    create = ["micromamba", "create", "--quiet", "--yes", "--prefix", str(directory), "--platform", "linux-aarch64"]
    subprocess.run([*create, "--channel", "conda-forge", f"python={PYTHON_VERSION}", "libstdcxx"], check=True)
    packages = directory / f"lib/python{PYTHON_VERSION}/site-packages"
    _install_libraries(packages)
    (packages / "barnabas.pth").write_text(f"{ROOT}\n")
    (packages / "sitecustomize.py").symlink_to(Path(__file__).with_name("sitecustomize.py"))
    python = _write_launcher(directory)
    build_extension(python, _install_compiler(directory / "gcc"), packages / TARGET.name)
    return python


def build_extension(python: Path, compiler: str, library: Path) -> None:
    """The emulated Python calls the host's cross-compiler, which thus gets the headers for ARM64."""
    code = "import sys, pathlib, build_native as b; sys.exit(not b.build_native(*map(pathlib.Path, sys.argv[1:])))"
    subprocess.run(
        [python, "-B", "-c", code, ROOT, library], cwd=ROOT / "ops", env={**os.environ, "CC": compiler}, check=True
    )


def _install_compiler(directory: Path) -> str:
    """The distribution's cross-compiler may be too old for C23."""
    create = ["micromamba", "create", "--quiet", "--yes", "--prefix", str(directory)]
    subprocess.run([*create, "--channel", "conda-forge", "gcc_impl_linux-aarch64>=15"], check=True)
    return str(directory / "bin" / "aarch64-conda-linux-gnu-gcc")


def _install_libraries(packages: Path) -> None:
    required = [each for each in importlib.metadata.requires("barnabas") or () if "extra ==" not in each]
    options = ["--quiet", "--no-warn-conflicts", "--only-binary=:all:", f"--python-version={PYTHON_VERSION}"]
    options += [f"--target={packages}", *(f"--platform={each}" for each in PLATFORMS)]
    subprocess.run([sys.executable, "-m", "pip", "install", *options, *required, *TEST_LIBRARIES], check=True)


def _write_launcher(directory: Path) -> Path:
    """`-0` makes the script `sys.executable`, so that a node's child processes are emulated too."""
    libc = subprocess.check_output([COMPILER, "-print-file-name=libc.so.6"], text=True).strip()
    launcher = directory / "bin" / "emulated-python"
    options = ["-cpu", PROCESSOR, "-L", str(Path(libc).resolve().parents[1]), "-0", str(launcher)]
    command = shlex.join([EMULATOR, *options, str(directory / "bin" / "python")])
    # Without cached bytecode, each start of pytest would take over a minute.
    launcher.write_text(f'#!/bin/sh\nunset PYTHONDONTWRITEBYTECODE\nexec {command} "$@"\n')
    launcher.chmod(0o755)
    return launcher


if __name__ == "__main__":
    print(create_environment(Path(sys.argv[1]).resolve()))  # noqa: T201
