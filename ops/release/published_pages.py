"""Turns pages that are written for a clone into those of a published release, on PyPI and on the site. Pure.

hatch_build.py loads this file by its path, so it imports only the standard library.
"""

from __future__ import annotations

import re
from typing import Final

_INSTALL: Final = (
    "pipx install .    # or: uv tool install .",
    "pipx install barnabas    # or: uv tool install barnabas",
)
_README_MAKE: Final = "make run     # sets up .venv, starts a broker\nmake test    # runs tests"
_README_INSTALL: Final = (
    "To [install](docs/start/install.md) the command: `pip install pipx && pipx install .`, "
    "or `pip install uv && uv tool install .`\n\n"
)
_FIXTURE: Final = ('"git+URL#subdirectory=barnabas/testing"', "pytest-barnabas")
REPLACEMENTS: Final = {
    "README.md": (
        (_README_INSTALL, ""),
        ("`make`, and Python 3.14 or later. In a clone:", "Python 3.14 or later, and pipx or uv:"),
        (_README_MAKE, f"{_INSTALL[1]}\nbarnabas serve"),
        (", after `. .venv/bin/activate`:", ":"),
        ("can connect:", "can connect, here after `pip install confluent-kafka`:"),
        ("`pip install pytest`", "`pip install pytest-barnabas`"),
    ),
    "docs/start/install.md": (
        _INSTALL,
        (" It is not published on PyPI or in an image\nregistry, so you install it from this repository.", ""),
        (", and run this in a clone:", ", and run:"),
        (
            "Without a clone, write `git+URL` in place of the dot. `URL` is this repository's clone address "
            "(`file:///...` for a local\ndirectory), and git must be installed.",
            "For the commands that run in a clone, get one with `git clone {repository}`.",
        ),
        ("uvx --from git+URL barnabas", "uvx barnabas"),
        ("install --force .`", "install --force barnabas`"),
        ("[Build it](#building-the-package) once", "[Download it]({repository}/releases)"),
        ("'.[sql,gssapi]'", "'barnabas[sql,gssapi]'"),
    ),
    "docs/develop/testing.md": (
        (" `URL` is this repository's\nclone address, or `file:///path/to/clone`.", ""),
        _FIXTURE,
        ("git+URL", "barnabas"),
    ),
    "docs/start/tutorial.md": (
        (" Replace `URL` with this repository's clone address,\nor with `file:///path/to/clone`.", ""),
        _FIXTURE,
    ),
}
"""For each page, its texts for a clone and their published forms, in the order in which they are replaced."""

_RELATIVE_LINK: Final = re.compile(r"(?P<picture>!?)\[(?P<text>[^\]]*)\]\((?P<target>[^):\s]+)\)")


class Repository:
    """A repository with GitHub's addresses, at the commit that a version was built from."""

    def __init__(self, url: str, version: str) -> None:
        if not re.fullmatch(r"https?://[\w.:-]+(/[\w.~-]+)+", url) or url.endswith(".git"):
            raise ValueError(f"the repository's address must have the form https://HOST/OWNER/NAME, not {url}")
        self.url = url
        self.version = version

    def file_url(self, path: str, *, is_raw: bool = False) -> str:
        """A release links to its tag, because its page on PyPI cannot change when a file is renamed."""
        revision = f"v{self.version}" if re.fullmatch(r"[\d.]+", self.version) else "HEAD"
        return f"{self.url}/{'raw' if is_raw else 'blob'}/{revision}/{path}"

    @property
    def manual_url(self) -> str:
        """The site is optional, and shows only the newest release."""
        return self.file_url("docs/README.md")

    def project_urls(self) -> dict[str, str]:
        return {
            "Documentation": self.manual_url,
            "Source": self.url,
            "Issues": f"{self.url}/issues",
            "Changelog": self.file_url("CHANGELOG.md"),
        }

    def published_page(self, path: str, text: str) -> str:
        """Raises ValueError if the page was reworded, so that it is not published with the commands for a clone."""
        for old, new in REPLACEMENTS.get(path, ()):
            if old not in text:
                raise ValueError(f"{path} no longer has {old!r}; update ops/release/published_pages.py")
            text = text.replace(old, new.format(repository=self.url))
        return text

    def pypi_page(self, readme: str) -> str:
        """PyPI has none of the files that the README links to."""
        return _RELATIVE_LINK.sub(self._absolute_link, self.published_page("README.md", readme))

    def _absolute_link(self, link: re.Match[str]) -> str:
        target = f"README.md{link['target']}" if link["target"].startswith("#") else link["target"]
        return f"{link['picture']}[{link['text']}]({self.file_url(target, is_raw=bool(link['picture']))})"
