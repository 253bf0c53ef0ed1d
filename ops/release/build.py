"""Checks and builds everything that a release consists of, into dist/release. It publishes nothing.

The image and the chart are built from the sdist, so they have its version and no file that git ignores. The folder
appears only once all steps have passed.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import os
import platform
import shutil
import sys
import tempfile
import time
from pathlib import Path

from hatch_build import REPOSITORY_VARIABLE, build_version, source_version
from ops.release import CHART, OUTPUT, ROOT, ReleaseError, lock
from ops.release.commands import require, run
from ops.release.package import build_package
from ops.release.versions import RELEASE, changelog_problem, chart_version, image_tag, outdated_copies

START_TIMEOUT_S = 120
FIXTURE_TEST = """\
def test_fixture(kafka):
    kafka.produce("orders", "one")
    assert [record.value for record in kafka.records("orders")] == [b"one"]
"""


def check_sources(version: str, tag: str | None) -> None:
    source = source_version()
    problems = [f"{path.relative_to(ROOT)} has another version; run `make docs`" for path in outdated_copies(source)]
    if problem := changelog_problem(source, (ROOT / "CHANGELOG.md").read_text()):
        problems.append(problem)
    if missing := lock.unsatisfied(lock.requirements(), lock.LOCK_FILE.read_text()):
        problems.append(f"the image's lock file lacks {', '.join(missing)}; run `make lock`")
    if changes := run("git", "status", "--porcelain").rstrip():
        problems.append(f"commit or remove these files, which would be packaged:\n{changes}")
    if tag is not None and (tag != f"v{version}" or not RELEASE.fullmatch(version)):
        problems.append(f"the tag is {tag}, but this checkout builds version {version}")
    if tag is not None and not os.environ.get(REPOSITORY_VARIABLE):
        problems.append(f"set {REPOSITORY_VARIABLE}; without it, the page on PyPI has dead links")
    if problems:
        raise ReleaseError("\n".join(problems))


def check_tools() -> None:
    if sys.platform != "linux":
        raise ReleaseError("the wheels are for Linux, and are built and tried there")
    require("the image needs a running Docker", "docker", "info")
    require("the chart needs Helm", "helm", "version")
    require("the package needs micromamba", "micromamba", "--version")


def report_shards() -> None:
    """Prints which shards of `make long` have passed since the previous release.

    A missing shard does not stop the build: the nightly rehearsal builds any commit, and the workflow for a tag runs
    all shards itself before it publishes.
    """
    print(run(sys.executable, "-m", "tests.shards", "--status"), end="", flush=True)


def audit_libraries(version: str) -> None:
    """Only the build of a tag can be published. Other builds must also work behind a mirror, which has no such data."""
    if RELEASE.fullmatch(version):
        print("checking the locked libraries for known vulnerabilities", flush=True)
        run("make", "audit")
    else:
        print("this is no tag, so the libraries are NOT checked for vulnerabilities; run `make audit`", flush=True)


def build_python_packages(folder: Path) -> None:
    """Each project has a subfolder, because each is uploaded by itself."""
    run(sys.executable, "-m", "build", "--sdist", "--outdir", folder / "barnabas", ROOT)
    run(sys.executable, "-m", "build", "--wheel", "--outdir", folder / "pytest-barnabas", ROOT / "barnabas" / "testing")
    run("make", "wheels", f"DIST={folder}/barnabas")  # It fails if a wheel lacks the C extension.


def try_wheels(folder: Path, version: str, scratch: Path) -> None:
    """Installs both wheels into separate environments, as a user does, and runs a test with the fixture."""
    [wheel] = folder.glob(f"barnabas/*_{platform.machine()}.whl")
    [fixture] = folder.glob("pytest-barnabas/*.whl")
    for name, package in (("broker", wheel), ("tests", fixture)):
        run(sys.executable, "-m", "venv", "--without-pip", scratch / name)
        run(sys.executable, "-m", "pip", "--python", scratch / name / "bin" / "python", "install", package)
    _try_command(wheel.name, scratch / "broker" / "bin" / "barnabas", version, scratch)


def _try_command(artifact: str, command: Path, version: str, scratch: Path) -> None:
    check_version(artifact, run(command, "version", "--json", cwd=scratch), version)
    (scratch / "test_fixture.py").write_text(FIXTURE_TEST)
    run("env", f"BARNABAS_COMMAND={command}", scratch / "tests" / "bin" / "pytest", "test_fixture.py", cwd=scratch)


def try_package(package: Path, version: str, scratch: Path) -> None:
    """Installs it, runs the test of `try_wheels` with its node, and removes it."""
    run("sh", package, "--prefix", scratch / "package")
    command = scratch / "package" / "bin" / "barnabas"
    _try_command(package.name, command, version, scratch)
    run("env", "--unset=BARNABAS_DIR", command, "uninstall", "--yes")


def build_image(sources: Path, version: str, folder: Path) -> None:
    image = f"barnabas:{image_tag(version)}"
    base = ["--build-arg=PYTHON_IMAGE"] if os.environ.get("PYTHON_IMAGE") else []
    run("docker", "build", *base, f"--label=org.opencontainers.image.version={version}", "--tag", image, sources)
    container = run("docker", "run", "--detach", "--network=none", image).strip()
    try:
        deadline_s = time.monotonic() + START_TIMEOUT_S
        while (health := run("docker", "inspect", "--format={{.State.Health.Status}}", container).strip()) != "healthy":
            if health != "starting" or time.monotonic() > deadline_s:
                raise ReleaseError(f"{image} is {health}:\n{run('sh', '-c', f'docker logs {container} 2>&1')}")
            time.sleep(0.5)
        check_version(image, run("docker", "exec", container, "barnabas", "version", "--json"), version)
        run("docker", "exec", container, "barnabas", "produce", "orders", "a-record")
        if "a-record" not in run("docker", "exec", container, "barnabas", "consume", "orders", "-e"):
            raise ReleaseError(f"{image} does not return the record that it was given")
    finally:
        run("docker", "rm", "--force", "--volumes", container)
    architecture = run("docker", "image", "inspect", "--format={{.Architecture}}", image).strip()
    run("docker", "save", "--output", folder / f"image-{architecture}.tar", image)


def build_chart(sources: Path, version: str, folder: Path) -> None:
    versions = (f"--version={chart_version(version)}", f"--app-version={image_tag(version)}")
    run("helm", "package", *versions, "--destination", folder, sources / CHART)
    [chart] = folder.glob("*.tgz")
    run("helm", "lint", "--strict", chart)
    if f"barnabas:{image_tag(version)}" not in run("helm", "template", "kafka", chart):
        raise ReleaseError(f"{chart.name} does not use the image of this build")


def write_checksums(folder: Path) -> None:
    lines = []
    for path in sorted(path for path in folder.rglob("*") if path.is_file()):
        with path.open("rb") as file:
            lines.append(f"{hashlib.file_digest(file, 'sha256').hexdigest()}  {path.relative_to(folder)}\n")
    (folder / "SHA256SUMS").write_text("".join(lines))


def check_version(artifact: str, output: str, version: str) -> None:
    found = json.loads(output)
    if (found["version"], found["c_extension"]) != (version, True):
        raise ReleaseError(f"{artifact} should be version {version} with the C extension, but says {output}")


def build(tag: str | None, scratch: Path) -> str:
    version = build_version()
    check_sources(version, tag)
    report_shards()
    check_tools()
    audit_libraries(version)
    shutil.rmtree(OUTPUT, ignore_errors=True)
    python, containers = scratch / "release" / "python", scratch / "release" / "containers"
    containers.mkdir(parents=True)
    print(f"building the wheels and the sdist of {version}", flush=True)
    build_python_packages(python)
    print("trying the wheels", flush=True)
    try_wheels(python, version, scratch)
    print("building and trying the package", flush=True)
    [wheel] = python.glob(f"barnabas/*_{platform.machine()}.whl")
    try_package(build_package(wheel, scratch / "release" / "packages"), version, scratch)
    run("tar", "-xzf", python / "barnabas" / f"barnabas-{version}.tar.gz", cwd=scratch)
    sources = scratch / f"barnabas-{version}"
    print("building the chart", flush=True)
    build_chart(sources, version, containers)
    print("building and trying the image", flush=True)
    build_image(sources, version, containers)
    (containers / "VERSION").write_text(f"{version}\n")
    write_checksums(scratch / "release")
    OUTPUT.parent.mkdir(exist_ok=True)
    shutil.move(scratch / "release", OUTPUT)
    return version


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tag", help="fail unless the checkout is this tag of a release, such as v1.2.3")
    tag = parser.parse_args().tag
    try:
        with tempfile.TemporaryDirectory() as scratch:
            version = build(tag, Path(scratch))
    except ReleaseError as error:
        sys.exit(f"no release was built: {error}")
    print(f"{OUTPUT.relative_to(ROOT)} has version {version}:\n{(OUTPUT / 'SHA256SUMS').read_text()}", end="")


if __name__ == "__main__":
    main()
