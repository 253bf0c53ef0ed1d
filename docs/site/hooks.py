"""MkDocs hooks that build the site from Markdown that is written for the repository."""

from __future__ import annotations

import logging
import posixpath
import re
from collections import defaultdict
from functools import partial
from importlib.resources import files as package_files
from pathlib import Path
from typing import Final

import yaml
from markdown_it import MarkdownIt
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files, InclusionLevel
from mkdocs.structure.pages import Page

from common.version import __version__
from docs.site.search_index import extend_search_index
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

_LINK: Final = re.compile(r"\[(?P<text>[^\]]*)\]\((?P<path>[^)#:\s]+)(?P<anchor>#[^)\s]*)?\)")
_INDEX_LINK: Final = "[All pages of the manual](../README.md)\n"
"""It is for readers of the repository. The site has its navigation, and the search would show it in excerpts."""
_LIST_MARKER: Final = re.compile(r" *(?:[-*]|\d+\.) ")
_THEME_WORKER: Final = re.compile(r"assets/javascripts/workers/search\.\w+\.min\.js")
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

_link_texts: Final[defaultdict[str, set[str]]] = defaultdict(set)
"""The texts of the links to each address of the site, which are collected while the pages are built."""


def on_config(config: MkDocsConfig) -> None:
    """Each heading of the index becomes a section, with the pages that it links to as a whole."""
    docs = Path(config.docs_dir)
    _link_texts.clear()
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
    lunr = package_files("mkdocs.contrib.search") / "templates/search/lunr.js"
    files.append(File.generated(config, "site/lunr.js", content=lunr.read_bytes(), inclusion=InclusionLevel.INCLUDED))


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    assert page.file.abs_src_path is not None
    source = Path(page.file.abs_src_path).resolve()
    if repository := _repository(config):
        path = source.relative_to(Path(config.docs_dir).resolve().parent)
        markdown = repository.published_page(path.as_posix(), markdown)
    markdown = markdown.replace(_INDEX_LINK, "")
    return _LINK.sub(partial(_rewrite_link, source, config), _indent_lists(markdown))


def on_post_page(output: str, page: Page, config: MkDocsConfig) -> str:
    output, count = _THEME_WORKER.subn("site/search_worker.js", output)
    if not count:
        logger.warning("%s does not name the theme's search worker, so hooks.py cannot replace it", page.url)
    return output


def on_post_build(config: MkDocsConfig) -> None:
    site, sources = Path(config.site_dir), Path(config.docs_dir, "site")
    _write_redirects(site, yaml.safe_load((sources / "redirects.yml").read_text()))
    extend_search_index(site / "search/search_index.json", _link_texts, sources)


def _write_redirects(site: Path, redirects: dict[str, str]) -> None:
    for old, new in redirects.items():
        page = site / f"{old}.html"
        if page.exists() or not (site / f"{new}.html").exists():
            logger.warning("redirects.yml leads from %s to %s, but only the second must be a page", old, new)
        else:
            page.write_text(_REDIRECT.format(address=posixpath.relpath(site / f"{new}.html", page.parent)))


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
        _link_texts[name.removesuffix(".md") + ".html" + anchor].add(text)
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
