"""Keeps the chart, the manual and the changelog consistent with common/version.py. As a program, rewrites the first
two."""

from __future__ import annotations

import re
from pathlib import Path

from common.version import __version__
from ops.release import CHART, ROOT

RELEASE = re.compile(r"\d+\.\d+\.\d+")
DEVELOPMENT = re.compile(r"\d+\.\d+\.\d+\.dev\d+")


def chart_version(version: str) -> str:
    """Helm wants a semantic version: 0.3.0.dev0 becomes 0.3.0-dev0."""
    return version.replace(".dev", "-dev")


def image_tag(version: str) -> str:
    """A tag cannot have a plus sign."""
    return chart_version(version).replace("+", "-")


def outdated_copies(version: str, root: Path = ROOT) -> dict[Path, str]:
    """Returns the files that repeat another version, each with its corrected text."""
    copies = {
        root / CHART / "Chart.yaml": r"(?m)^((?:version|appVersion): )\S+",
        root / "docs/other-setups/kubernetes.md": r"(REGISTRY/barnabas:)\d[\w.-]*",
    }
    texts = {path: re.sub(pattern, rf"\g<1>{image_tag(version)}", path.read_text()) for path, pattern in copies.items()}
    return {path: text for path, text in texts.items() if text != path.read_text()}


def changelog_problem(version: str, changelog: str) -> str | None:
    """Changes after a release need a version of their own, because a build without git cannot name its commit."""
    headings = re.findall(r"(?m)^## (.*)$", changelog)
    newest = headings[0] if headings else ""
    if DEVELOPMENT.fullmatch(version):
        if version.partition(".dev")[0] in (heading.partition(" ")[0] for heading in headings):
            return f"{version} sorts before a version that is released; raise it in common/version.py"
        return None if newest == "Unreleased" else f"for {version}, CHANGELOG.md must begin with '## Unreleased'"
    if not RELEASE.fullmatch(version):
        return f"the version {version} has neither the form 1.2.3 nor 1.2.3.dev0"
    if newest == "Unreleased":
        return f"CHANGELOG.md has changes after {version}; give common/version.py the next version, ending in .dev0"
    if not re.fullmatch(rf"{re.escape(version)} \(\d{{4}}-\d\d-\d\d\)", newest):
        return f"CHANGELOG.md must begin with '## {version} (YYYY-MM-DD)', not '## {newest}'"
    return None


if __name__ == "__main__":
    for path, text in outdated_copies(__version__).items():
        path.write_text(text)
