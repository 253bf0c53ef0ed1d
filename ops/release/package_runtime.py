"""The part of the package that is not Barnabas: conda-forge's Python, the locked libraries, and their licenses."""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import platform
import shutil
from pathlib import Path
from typing import Any

from ops.release import ReleaseError, package_licenses
from ops.release.commands import run
from ops.release.lock import LOCK_FILE

PYTHON_VERSION = "3.14"
GLIBC_MINOR = 28
"""The oldest glibc for which all libraries have wheels."""
PYTHON = Path("python/bin/python3")
STANDARD_LIBRARY = Path(f"python/lib/python{PYTHON_VERSION}")
SITE_PACKAGES = STANDARD_LIBRARY / "site-packages"

_INSTALLED_PREFIX = "/opt/barnabas/current/python"
"""OpenSSL loads settings and modules from a path that is compiled in, so only root may be able to create that path."""
_UNUSED_PACKAGES = ("ca-certificates", "ld_impl_", "libedit", "libgomp", "_openmp_mutex", "ncurses", "readline", "tk")
_UNUSED_PATHS = (
    *(f"python/{each}" for each in ("compiler_compat", "conda-meta", "include", "lib/*.a", "man", "share/man")),
    *(f"{STANDARD_LIBRARY}/{each}" for each in ("ensurepip", "idlelib", "test", "tkinter", "turtledemo")),
    *(f"{STANDARD_LIBRARY}/lib-dynload/{each}*" for each in ("_curses", "_test", "_tkinter", "readline")),
    "python/lib/libpython*",  # The program is linked statically.
    f"{SITE_PACKAGES}/bin",
)


def build_runtime(folder: Path) -> None:
    if shutil.which("micromamba") is None:
        raise ReleaseError("the package needs the program micromamba, which downloads its Python from conda-forge")
    run(
        *("env", f"CONDA_OVERRIDE_GLIBC=2.{GLIBC_MINOR}", "micromamba", "create", "--quiet", "--yes", "--always-copy"),
        *("--no-pyc", "--override-channels", "--channel=conda-forge", f"--relocate-prefix={_INSTALLED_PREFIX}"),
        *("--prefix", folder / "python", f"python={PYTHON_VERSION}", "pip", "libstdcxx"),
    )
    options = run(folder / PYTHON, "-I", "-c", "import sysconfig; print(sysconfig.get_config_var('CONFIG_ARGS'))")
    if "--enable-optimizations" not in options:
        raise ReleaseError(f"this Python was built without profile-guided optimization: {options}")
    # Otherwise pip takes wheels that need this machine's glibc.
    tags = ["manylinux2014", *(f"manylinux_2_{minor}" for minor in range(5, GLIBC_MINOR + 1))]
    run(
        *(folder / PYTHON, "-I", "-m", "pip", "install", "--no-deps", "--no-compile"),
        *(f"--platform={tag}_{platform.machine()}" for tag in reversed(tags)),
        *("--target", folder / SITE_PACKAGES, "--require-hashes", "--requirement", LOCK_FILE),
    )
    packages = [json.loads(each.read_text()) for each in sorted(folder.glob("python/conda-meta/*.json"))]
    unused = [each for each in packages if each["name"].startswith(_UNUSED_PACKAGES)]
    used = [each for each in packages if each not in unused]
    package_licenses.collect_licenses(folder / "licenses", folder / SITE_PACKAGES, used)
    _remove_unused(folder, unused)
    compile_sources(folder, STANDARD_LIBRARY)


def copy_cached_runtime(folder: Path) -> None:
    """For tests. The cache does not get the later fixes of Python and OpenSSL."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "barnabas" / "package"
    cache.mkdir(parents=True, exist_ok=True)
    runtime = cache / "runtime"
    stamp = cache / "stamp"
    inputs = (LOCK_FILE, Path(__file__), Path(package_licenses.__file__))
    wanted = hashlib.sha256(b"".join(each.read_bytes() for each in inputs)).hexdigest()
    with (cache / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not stamp.exists() or stamp.read_text() != wanted:
            stamp.unlink(missing_ok=True)
            shutil.rmtree(runtime, ignore_errors=True)
            build_runtime(runtime)
            stamp.write_text(wanted)
        run("cp", "-a", runtime, folder)


def compile_sources(folder: Path, part: Path) -> None:
    """The service's user cannot write bytecode, and root must not change a release by writing it."""
    run(folder / PYTHON, "-I", "-m", "compileall", "-qf", "-s", folder, folder / part)


def _remove_unused(folder: Path, packages: list[dict[str, Any]]) -> None:
    paths = [folder / "python" / file for each in packages for file in each["files"]]
    paths += [path for pattern in _UNUSED_PATHS for path in folder.glob(pattern)]
    paths += [each for each in folder.glob("python/bin/*") if each.resolve() != (folder / PYTHON).resolve()]
    for path in paths:
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)
    run("find", folder, "(", "-xtype", "l", "-o", "-type", "d", "-empty", ")", "-delete")
