"""MkDocs hooks that build the site from Markdown that is written for the repository."""

from __future__ import annotations

import json
import logging
import posixpath
import re
from functools import partial
from pathlib import Path
from typing import Final

import yaml
from markdown_it import MarkdownIt
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

from common.version import __version__
from ops.release.published_pages import Repository

logger = logging.getLogger("mkdocs.hooks")

OUTSIDE_PAGES: Final = {
    "README.md": "overview.md",
    "ARCHITECTURE.md": "architecture.md",
    "CHANGELOG.md": "changelog.md",
    "SECURITY.md": "security-policy.md",
}
"""The files of the repository's root that are pages too, each with its name on the site."""
LIST_INDENT: Final = 4
INTRODUCTION_BOOST: Final = 0.4
"""The theme's search weighs the top of a page up to 2.5 times as much as a section, where messages are explained."""

_LINK: Final = re.compile(r"\[(?P<text>[^\]]*)\]\((?P<path>[^)#:\s]+)(?P<anchor>#[^)\s]*)?\)")
_LIST_MARKER: Final = re.compile(r" *(?:[-*]|\d+\.) ")
_REDIRECT: Final = """\
<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>This page has moved</title>
<link rel="canonical" href="{address}">
<script>location.replace("{address}" + location.search + location.hash)</script>
<noscript><meta http-equiv="refresh" content="0; url={address}"></noscript>
<p>This page has moved to <a href="{address}">{address}</a>.
"""


def on_config(config: MkDocsConfig) -> None:
    """Each heading of the index becomes a section, with the pages that it links to as a whole."""
    docs = Path(config.docs_dir)
    listed: set[str] = set()
    config.nav = [{"Index": "README.md"}]
    for title, text in re.findall(r"^## (.+?)\n(.+?)(?=^## |\Z)", (docs / "README.md").read_text(), re.M | re.S):
        names = (_find_on_site(docs / each["path"], docs) for each in _LINK.finditer(text) if not each["anchor"])
        pages = [each for each in dict.fromkeys(names) if each and each not in listed]
        listed.update(pages)
        config.nav.append({title: pages})


def on_files(files: Files, config: MkDocsConfig) -> None:
    for source, name in OUTSIDE_PAGES.items():
        files.append(File.generated(config, name, abs_src_path=str(Path(config.docs_dir).parent / source)))


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    assert page.file.abs_src_path is not None
    source = Path(page.file.abs_src_path).resolve()
    if repository := _repository(config):
        path = source.relative_to(Path(config.docs_dir).resolve().parent)
        markdown = repository.published_page(path.as_posix(), markdown)
    return _LINK.sub(partial(_rewrite_link, source, config), _indent_lists(markdown))


def on_post_build(config: MkDocsConfig) -> None:
    _write_redirects(Path(config.site_dir), yaml.safe_load(Path(config.docs_dir, "site/redirects.yml").read_text()))
    _weigh_search_index(Path(config.site_dir, "search/search_index.json"))


def _write_redirects(site: Path, redirects: dict[str, str]) -> None:
    for old, new in redirects.items():
        page = site / f"{old}.html"
        if page.exists() or not (site / f"{new}.html").exists():
            logger.warning("redirects.yml leads from %s to %s, but only the second must be a page", old, new)
        else:
            page.write_text(_REDIRECT.format(address=posixpath.relpath(site / f"{new}.html", page.parent)))


def _weigh_search_index(path: Path) -> None:
    index = json.loads(path.read_text())
    for section in index["docs"]:
        if "#" not in section["location"]:
            section["boost"] = INTRODUCTION_BOOST
    path.write_text(json.dumps(index))


def _repository(config: MkDocsConfig) -> Repository | None:
    url = config.extra["repository"].rstrip("/")
    return Repository(url, __version__) if url else None


def _find_on_site(path: Path, docs: Path) -> str | None:
    path, docs = path.resolve(), docs.resolve()
    if path.parent == docs.parent:
        return OUTSIDE_PAGES.get(path.name)
    return path.relative_to(docs).as_posix() if path.is_relative_to(docs) else None


def _rewrite_link(source: Path, config: MkDocsConfig, link: re.Match[str]) -> str:
    """MkDocs checks the links within the site. Any other leads to the repository, or names its file."""
    docs, text, anchor = Path(config.docs_dir).resolve(), link["text"], link["anchor"] or ""
    target = (source.parent / link["path"]).resolve()
    if name := _find_on_site(target, docs):
        folder = source.parent if source.is_relative_to(docs) else docs
        return f"[{text}]({posixpath.relpath(docs / name, folder)}{anchor})"
    if not target.exists():
        logger.warning("%s links to %s, which does not exist", source.name, link["path"])
        return text
    path = target.relative_to(docs.parent).as_posix()
    if repository := _repository(config):
        return f"[{text}]({repository.file_url(path)}{anchor})"
    return text if path in text else f"{text} (`{path}` in the repository)"


def _indent_lists(markdown: str) -> str:
    """GitHub indents an item's content as far as its marker. MkDocs needs four spaces, and an empty line before a list
    and after an item with several blocks."""
    lines = markdown.split("\n")
    indents, separated = [0] * len(lines), set()
    for token in MarkdownIt().parse(markdown):
        start, end = token.map or (0, 0)
        if token.type.endswith("_list_open") and token.level == 0:
            separated.add(start)
        elif token.type == "list_item_open" and (marker := _LIST_MARKER.match(lines[start])):
            for number in range(start + 1, end):
                indents[number] += LIST_INDENT - len(marker[0].lstrip())
            if "" in lines[start:end]:
                separated.add(end)
    return "\n".join("\n" * (number in separated) + " " * indents[number] + line for number, line in enumerate(lines))
