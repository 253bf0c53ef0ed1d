"""Pulls the images of the repository's Compose files, because their publishers may delete them at any time."""

from __future__ import annotations

import json
import sys
from pathlib import Path

from ops.release import ROOT, ReleaseError
from ops.release.commands import run


def published_images(file: Path) -> set[str]:
    """Returns the images of all profiles, except any that a service builds."""
    config = run("docker", "compose", "--file", file, "--profile", "*", "config", "--format", "json")
    services = [each for each in json.loads(config)["services"].values() if "image" in each]
    return {each["image"] for each in services} - {each["image"] for each in services if "build" in each}


def pull_images(folder: Path) -> None:
    problems = []
    for file in sorted(folder.glob("docker-compose*.yml")):
        for image in sorted(published_images(file)):
            print(f"pulling {image} for {file.name}", flush=True)
            try:
                run("docker", "pull", "--quiet", image)
            except ReleaseError as error:
                problems.append(f"{file.name}: {error}")
    if problems:
        raise ReleaseError("\n".join(problems))


if __name__ == "__main__":
    try:
        pull_images(ROOT)
    except ReleaseError as error:
        sys.exit(f"not all images can be pulled:\n{error}")
