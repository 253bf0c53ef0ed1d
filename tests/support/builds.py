"""Wheels and packages for tests. A process builds each of them once."""

import atexit
import functools
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from ops.release import package
from ops.release.package_runtime import SITE_PACKAGES, compile_sources
from protocol.features import LATEST_METADATA_VERSION
from tests.support.launcher import ROOT
from tests.support.needs import needs_linux, needs_tool
from tests.support.releases import build_checkout, write_source_archive

_MAKE_PACKAGE = """\
import pathlib, sys
from common.version import __version__
from ops.release import package
wheel, folder = map(pathlib.Path, sys.argv[1:])
package.assemble(wheel, folder / "release", is_quick=True)
package.pack(folder / "release", __version__, folder, is_quick=True)
"""


def _make_folder():
    folder = tempfile.mkdtemp(prefix="barnabas-build-")
    atexit.register(shutil.rmtree, folder)
    return Path(folder)


@functools.cache
def build_wheel(commit):
    """None stands for this checkout."""
    folder = _make_folder()
    source = ROOT
    if commit is not None:
        source = folder / "source.tar"
        write_source_archive(commit, source)
    options = ("--quiet", "--no-deps", "--no-build-isolation", "--no-index", "--wheel-dir", folder)
    subprocess.run([sys.executable, "-m", "pip", "wheel", *options, source], check=True)
    [wheel] = folder.glob("*.whl")
    needs_tool("-abi3-" in wheel.name, "a C compiler and Python's headers")
    return wheel


@functools.cache
def _assemble():
    needs_linux("the package is for Linux")
    needs_tool(shutil.which("micromamba") is not None, "micromamba")
    tree = _make_folder() / "release"
    package.assemble(build_wheel(None), tree, is_quick=True)
    return tree


@functools.cache
def build_package(version="90.0.0", first_command=":"):
    """Returns a package of this checkout. Its launcher begins with the shell command, which can plant a fault."""
    tree = _assemble()
    launcher = (package.SCRIPTS / "launcher.sh").read_text()
    (tree / "bin" / "barnabas").write_text(launcher.replace("\n", f"\n{first_command}\n", 1))
    return package.pack(tree, version, _make_folder(), is_quick=True)


@functools.cache
def build_released_package(commit):
    """Returns the package of an earlier release, as that release's own scripts make it."""
    _assemble()  # It checks for the tools, and fills the cache of the runtime.
    folder = _make_folder()
    words = [sys.executable, "-c", _MAKE_PACKAGE, build_wheel(commit), folder]
    subprocess.run(words, cwd=build_checkout(commit), check=True)
    [found] = folder.glob("*.run")
    return found


@functools.cache
def build_package_with_next_level(version):
    """Returns a package that stands in for a later release: it has one more level of metadata.version."""
    tree = _assemble()
    module = SITE_PACKAGES / "barnabas/_app/protocol/features.py"
    original = (tree / module).read_text()
    name, level = LATEST_METADATA_VERSION.name, LATEST_METADATA_VERSION.value
    changed = original.replace(f"    {name} = {level}\n", f"    {name} = {level}\n    IBP_90_0_IV0 = {level + 1}\n")
    changed += "\nLATEST_METADATA_VERSION = MetadataVersion.IBP_90_0_IV0\n"
    try:
        (tree / module).write_text(changed)
        compile_sources(tree, module)
        return build_package.__wrapped__(version)
    finally:
        (tree / module).write_text(original)
        compile_sources(tree, module)
