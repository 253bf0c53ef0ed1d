"""Builds the package for servers: a shell script, followed by an archive with Python, Barnabas and the manual.

`ops/package/` has its scripts, and `commands/installer/` the code that installs it.
"""

from __future__ import annotations

import argparse
import hashlib
import platform
import shutil
import sys
import tempfile
import zipfile
from pathlib import Path

from commands.installer import downgrade_checks
from common.packages import RELEASE_FILE
from ops.release import ROOT, ReleaseError
from ops.release.commands import run
from ops.release.package_runtime import GLIBC_MINOR, SITE_PACKAGES, build_runtime, compile_sources, copy_cached_runtime

SCRIPTS = ROOT / "ops" / "package"
MANUAL = (
    *("*.md", "LICENSE", "NOTICE", "docs/**/*.md", "docs/pictures/*"),
    # Its recipes use these.
    *("ops/certificates.sh", "ops/grafana/dashboards/*", "ops/prometheus/*", "ops/systemd/*"),
)


def build_package(wheel: Path, output: Path, *, is_quick: bool = False) -> Path:
    """Returns the new file in the folder `output`. A quick build is for tests: larger, and with a cached Python."""
    version = wheel.name.split("-")[1]
    with tempfile.TemporaryDirectory() as scratch:
        tree = Path(scratch, "release")
        assemble(wheel, tree, is_quick=is_quick)
        run(tree / "bin" / "barnabas", "package-installer", "check")
        return pack(tree, version, output, is_quick=is_quick)


def assemble(wheel: Path, tree: Path, *, is_quick: bool) -> None:
    if is_quick:
        copy_cached_runtime(tree)
    else:
        build_runtime(tree)
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(tree / SITE_PACKAGES)
    copies = {Path("manual", each.relative_to(ROOT)): each for pattern in MANUAL for each in ROOT.glob(pattern)}
    copies |= {Path("licenses/barnabas", name): ROOT / name for name in ("LICENSE", "NOTICE")}
    copies[Path("bin/barnabas")] = SCRIPTS / "launcher.sh"
    copies[Path(downgrade_checks.CHECKS_FILE)] = Path(downgrade_checks.__file__)
    copies[SITE_PACKAGES / "sitecustomize.py"] = SCRIPTS / "sitecustomize.py"
    for target, source in copies.items():
        (tree / target).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, tree / target)
    shutil.copytree(SCRIPTS / "licenses", tree / "licenses", dirs_exist_ok=True)
    (tree / "bin" / "barnabas").chmod(0o755)
    for part in ("barnabas", "sitecustomize.py"):
        compile_sources(tree, SITE_PACKAGES / part)


def pack(tree: Path, version: str, output: Path, *, is_quick: bool) -> Path:
    """The release's name has a hash, because two builds of one version may differ, as in their OpenSSL."""
    files = sorted(each for each in tree.rglob("*") if each.is_file() and not each.is_symlink())
    digest = hashlib.sha256()
    for each in files:
        digest.update(each.read_bytes())
    release = f"{version}-{digest.hexdigest()[:8]}"
    (tree / RELEASE_FILE).write_text(f"{release}\n")
    archive = tree.with_suffix(".tar.gz")
    # Minimal systems have no other decompressor.
    options = (f"--use-compress-program=gzip -{1 if is_quick else 9}", "--owner=0", "--group=0", "--mode=u+w,go=rX")
    run("tar", *options, "--sort=name", "-cf", archive, "-C", tree, ".")
    content = archive.read_bytes()
    archive.unlink()
    header = (SCRIPTS / "header.sh").read_text()
    values = {
        "RELEASE": release,
        "PROCESSOR": platform.machine(),
        "GLIBC_MINOR": GLIBC_MINOR,
        "ARCHIVE_LINE": header.count("\n") + 1,
        "SHA256": hashlib.sha256(content).hexdigest(),
        "NEEDED_MB": 2 * sum(each.stat().st_size for each in files) // 10**6,
    }
    for name, value in values.items():
        header = header.replace(f"@{name}@", str(value))
    output.mkdir(parents=True, exist_ok=True)
    package = output / f"barnabas-{version}-linux-{platform.machine()}.run"
    package.write_bytes(header.encode() + content)
    package.chmod(0o755)
    return package


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("output", type=Path, help="the folder for the file")
    parser.add_argument("--quick", action="store_true", help="for tests: use a cached Python, and compress less")
    options = parser.parse_args()
    try:
        if sys.platform != "linux":
            raise ReleaseError("the package is for Linux, and is built there")
        with tempfile.TemporaryDirectory() as scratch:
            run("make", "wheels", f"DIST={scratch}", f"PROCESSORS={platform.machine()}")
            [wheel] = Path(scratch).glob("*.whl")
            package = build_package(wheel, options.output, is_quick=options.quick)
    except ReleaseError as error:
        sys.exit(f"no package was built: {error}")
    print(f"{package} ({package.stat().st_size // 10**6} MB). On a server, run: sudo sh {package.name}")


if __name__ == "__main__":
    main()
