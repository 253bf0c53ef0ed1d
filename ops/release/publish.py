"""Pushes the image and the chart of dist/release to a container registry. It needs only Python, Docker and Helm."""

from __future__ import annotations

import os
import sys
import tempfile
from pathlib import Path

from ops.release import OUTPUT, ReleaseError
from ops.release.commands import run
from ops.release.versions import RELEASE

VARIABLES = ("REGISTRY", "REGISTRY_USER", "REGISTRY_PASSWORD")
ARCHITECTURES = ("amd64", "arm64")
"""`make release` builds the image of its own machine, so the folder must have the builds of both."""


def publish(folder: Path) -> None:
    if missing := [name for name in VARIABLES if not os.environ.get(name)]:
        raise ReleaseError(f"set {', '.join(missing)}")
    registry, user, password = (os.environ[name] for name in VARIABLES)
    registry = registry.lower().rstrip("/")  # The name of an account may have capitals, that of an image may not.
    if not (folder / "VERSION").exists():
        raise ReleaseError(f"{folder} has no build; run `make release`")
    version = (folder / "VERSION").read_text().strip()
    if not RELEASE.fullmatch(version):
        raise ReleaseError(f"{version} was not built from the tag of a release")
    repository = f"{registry}/barnabas"
    with tempfile.TemporaryDirectory() as scratch:
        chart = repackage_chart(folder / f"barnabas-{version}.tgz", repository, Path(scratch))
        images = [load_image(folder, version, each, repository) for each in ARCHITECTURES]
        login = ("login", registry.partition("/")[0], "--username", user, "--password-stdin")
        run("docker", *login, stdin=password)
        run("helm", "registry", *login, stdin=password)
        for image in images:
            run("docker", "push", image)
        run("docker", "manifest", "create", "--amend", f"{repository}:{version}", *images)
        run("docker", "manifest", "push", "--purge", f"{repository}:{version}")
        run("helm", "push", chart, f"oci://{registry}/charts")


def repackage_chart(chart: Path, repository: str, scratch: Path) -> Path:
    """Returns a copy of the chart whose default image is in `repository`."""
    run("tar", "-xzf", chart, "-C", scratch)
    values = scratch / "barnabas" / "values.yaml"
    values.write_text(values.read_text().replace("repository: barnabas\n", f"repository: {repository}\n"))
    run("helm", "package", "--destination", scratch, values.parent)
    if f'image: "{repository}:' not in run("helm", "template", "kafka", scratch / chart.name):
        raise ReleaseError(f"{chart.name} does not use the image in {repository}")
    return scratch / chart.name


def load_image(folder: Path, version: str, architecture: str, repository: str) -> str:
    image = f"{repository}:{version}-{architecture}"
    run("docker", "load", "--input", folder / f"image-{architecture}.tar")
    run("docker", "tag", f"barnabas:{version}", image)
    return image


if __name__ == "__main__":
    try:
        publish(OUTPUT / "containers")
    except ReleaseError as error:
        sys.exit(f"the image and the chart are not published: {error}")
