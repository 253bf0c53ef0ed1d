"""Pushes the image and the chart of dist/release to a container registry.

It needs only Python, Helm, and Docker with Buildx.
"""

from __future__ import annotations

import os
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from ops.release import OUTPUT, ReleaseError
from ops.release.commands import run
from ops.release.versions import RELEASE, chart_version, image_tag

VARIABLES = ("REGISTRY", "REGISTRY_USER", "REGISTRY_PASSWORD")
ARCHITECTURES = ("amd64", "arm64")
"""`make release` builds the image of its own machine, so the folder must have the builds of both."""


def publish(folder: Path) -> None:
    if missing := [name for name in VARIABLES if not os.environ.get(name)]:
        raise ReleaseError(f"set {', '.join(missing)}")
    registry, user, password = (os.environ[name] for name in VARIABLES)
    version = read_version(folder)
    if not RELEASE.fullmatch(version):
        raise ReleaseError(f"{version} was not built from the tag of a release")
    # The name of an account may have capitals, that of an image may not.
    push(folder, registry.lower().rstrip("/"), user, password, ARCHITECTURES)


def read_version(folder: Path) -> str:
    if not (folder / "VERSION").exists():
        raise ReleaseError(f"{folder} has no build; run `make release`")
    return (folder / "VERSION").read_text().strip()


def push(
    folder: Path, registry: str, user: str, password: str, architectures: Sequence[str], *, has_tls: bool = True
) -> None:
    version = read_version(folder)
    tag = image_tag(version)
    repository = f"{registry}/barnabas"
    helm_options = () if has_tls else ("--plain-http",)  # Docker needs no option for that on loopback.
    with tempfile.TemporaryDirectory() as scratch:
        chart = repackage_chart(folder / f"barnabas-{chart_version(version)}.tgz", repository, Path(scratch))
        images = [load_image(folder, tag, each, repository) for each in architectures]
        login = ("login", registry.partition("/")[0], "--username", user, "--password-stdin")
        run("docker", *login, stdin=password)
        run("helm", "registry", *login, *helm_options, stdin=password)
        for image in images:
            run("docker", "push", image)
        # From Docker 29 on, each image is itself an index, which `docker manifest create` refuses.
        run("docker", "buildx", "imagetools", "create", "--tag", f"{repository}:{tag}", *images)
        run("helm", "push", chart, f"oci://{registry}/charts", *helm_options)


def repackage_chart(chart: Path, repository: str, scratch: Path) -> Path:
    """Returns a copy of the chart whose default image is in `repository`."""
    run("tar", "-xzf", chart, "-C", scratch)
    values = scratch / "barnabas" / "values.yaml"
    values.write_text(values.read_text().replace("repository: barnabas\n", f"repository: {repository}\n"))
    run("helm", "package", "--destination", scratch, values.parent)
    if f'image: "{repository}:' not in run("helm", "template", "kafka", scratch / chart.name):
        raise ReleaseError(f"{chart.name} does not use the image in {repository}")
    return scratch / chart.name


def load_image(folder: Path, tag: str, architecture: str, repository: str) -> str:
    image = f"{repository}:{tag}-{architecture}"
    run("docker", "load", "--input", folder / f"image-{architecture}.tar")
    run("docker", "tag", f"barnabas:{tag}", image)
    return image


if __name__ == "__main__":
    try:
        publish(OUTPUT / "containers")
    except ReleaseError as error:
        sys.exit(f"the image and the chart are not published: {error}")
