"""Uploads dist/release to a package index and a container registry on loopback, and installs Barnabas from there.

It pushes with the code of a real release, but only the images that the folder has. It uploads nowhere else.
"""

from __future__ import annotations

import json
import sys
import tarfile
import tempfile
from contextlib import ExitStack
from pathlib import Path

from packaging.metadata import Metadata

from hatch_build import REPOSITORY_VARIABLE
from ops.release import OUTPUT, ReleaseError, publish
from ops.release.commands import require, run
from ops.release.local_servers import container_registry, package_index
from ops.release.readme_commands import follow_readme
from ops.release.versions import chart_version, image_tag

USER = PASSWORD = "rehearsal"


def rehearse(folder: Path, scratch: Path) -> str:
    """Returns the version. The order is that of release.yml."""
    version = publish.read_version(folder / "containers")
    metadata = read_metadata(folder / "python", version)
    if not (metadata.project_urls and metadata.description):
        raise ReleaseError(f"this build has no page for PyPI; set {REPOSITORY_VARIABLE}, and repeat `make release`")
    require("the rehearsal needs a running Docker", "docker", "info")
    require("the image needs Docker's plug-in Buildx", "docker", "buildx", "version")
    require("the chart needs Helm", "helm", "version")
    with container_registry(scratch / "registry") as host:
        print(f"pushing the image and the chart to {host}", flush=True)
        rehearse_containers(folder / "containers", version, host)
    with package_index(scratch / "index") as url:
        print(f"uploading the wheels and the sdist to {url}", flush=True)
        upload_python_packages(folder / "python", url)
        follow_readme(metadata.description, url, version, metadata.project_urls["Documentation"])
    return version


def read_metadata(folder: Path, version: str) -> Metadata:
    with tarfile.open(folder / "barnabas" / f"barnabas-{version}.tar.gz") as sdist:
        file = sdist.extractfile(f"barnabas-{version}/PKG-INFO")
        assert file is not None
        return Metadata.from_email(file.read())


def rehearse_containers(folder: Path, version: str, host: str) -> None:
    architectures = [each for each in publish.ARCHITECTURES if (folder / f"image-{each}.tar").exists()]
    registry = f"{host}/owner"
    image = f"{registry}/barnabas:{image_tag(version)}"
    publish.push(folder, registry, USER, PASSWORD, architectures, has_tls=False)
    with ExitStack() as cleanup:
        cleanup.callback(run, "docker", "logout", host)
        cleanup.callback(run, "helm", "registry", "logout", host)
        cleanup.callback(run, "docker", "image", "rm", *(f"{image}-{each}" for each in architectures))
        index = json.loads(run("docker", "buildx", "imagetools", "inspect", "--raw", image))
        found = {each["platform"]["architecture"] for each in index.get("manifests", ())}
        if missing := set(architectures) - found:
            raise ReleaseError(f"{image} has no image for {', '.join(sorted(missing))}")
        chart = (f"oci://{registry}/charts/barnabas", f"--version={chart_version(version)}", "--plain-http")
        if f'image: "{image}"' not in run("helm", "template", "kafka", *chart):
            raise ReleaseError(f"the chart in {registry} does not use {image}")


def upload_python_packages(folder: Path, url: str) -> None:
    """The workflow's action for PyPI runs the same two commands."""
    twine = (sys.executable, "-m", "twine")
    for project in sorted(folder.iterdir()):
        files = sorted(project.iterdir())
        run(*twine, "check", *files)
        login = (f"--username={USER}", f"--password={PASSWORD}")
        run(*twine, "upload", "--non-interactive", f"--repository-url={url}", *login, *files)


def main() -> None:
    try:
        with tempfile.TemporaryDirectory() as scratch:
            version = rehearse(OUTPUT, Path(scratch))
    except ReleaseError as error:
        sys.exit(f"the rehearsal has failed: {error}")
    print(f"the rehearsal of {version} has passed; nothing was published")


if __name__ == "__main__":
    main()
