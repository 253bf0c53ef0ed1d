"""Pushes the image and the chart of dist/release to a container registry. It needs only Python, Docker and Helm."""

from __future__ import annotations

import os
import sys
from pathlib import Path

from ops.release import OUTPUT, ReleaseError
from ops.release.commands import run
from ops.release.versions import RELEASE

VARIABLES = ("REGISTRY", "REGISTRY_USER", "REGISTRY_PASSWORD")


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
    login = ("login", registry.partition("/")[0], "--username", user, "--password-stdin")
    run("docker", *login, stdin=password)
    run("helm", "registry", *login, stdin=password)
    run("docker", "load", "--input", folder / "image.tar")
    run("docker", "tag", f"barnabas:{version}", f"{registry}/barnabas:{version}")
    run("docker", "push", f"{registry}/barnabas:{version}")
    run("helm", "push", folder / f"barnabas-{version}.tgz", f"oci://{registry}/charts")


if __name__ == "__main__":
    try:
        publish(OUTPUT / "containers")
    except ReleaseError as error:
        sys.exit(f"the image and the chart are not published: {error}")
