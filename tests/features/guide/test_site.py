"""The site shows what the Markdown says, finds tasks and the product's messages, and asks no other host."""

import re
import subprocess
import sys
import threading
from collections import Counter
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from shutil import copytree
from urllib.parse import urljoin

import pytest
from markdown_it import MarkdownIt
from playwright.sync_api import expect

from docs.site.hooks import OUTSIDE_PAGES
from hatch_build import REPOSITORY_VARIABLE
from ops.release.published_pages import REPLACEMENTS
from tests.features.console.browser import chromium, tab
from tests.support.launcher import ROOT
from tests.support.manual import PAGES

pytestmark = [pytest.mark.extended, pytest.mark.xdist_group("site")]

MESSAGES = {
    "orders-0 has different records at offset 1: one on brokers 1 and 2, another on broker 3": "fix/repair",
    "not stopped cleanly: Start the node again before you reboot the machine": "run/durability",
    "NOT_ENOUGH_REPLICAS": "fix/troubleshooting",
    "An open transaction holds back records of payments-0": "develop/records",
    "group-too-slow": "fix/lag",
}
TASKS = {
    "increase partitions": "develop/topics",
    "purging events": "develop/topics",
    "never throw messages away": "develop/topics",
    "how much disk is each topic using": "develop/topics",
    "web ui": "develop/console",
    "add a login for my app": "develop/clients",
    "how do I rewind a subscriber": "develop/groups",
    "backup": "run/backup",
    "get my topic back": "fix/restore",
    "k8s": "other-setups/kubernetes",
    "uninst": "start/install",
}


def build(root, folder):
    command = [sys.executable, "-m", "mkdocs", "build", "-f", root / "docs/site/mkdocs.yml", "-d", folder]
    return subprocess.run(command, capture_output=True, text=True, check=False)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    built = build(ROOT, folder)
    assert built.returncode == 0, built.stderr
    return folder


def count_blocks(html):
    return Counter(re.findall(r"<(h[1-4]|li|ol|ul|pre|tr|td)\b", html))


def test_each_page_has_the_blocks_that_github_shows(site):
    github = MarkdownIt().enable("table")
    pages = {page: name.replace("README", "index") for name, page in PAGES.items()}
    pages |= {ROOT / source: name for source, name in OUTSIDE_PAGES.items()}
    articles = {
        source: re.search("<article.*</article>", (site / name).with_suffix(".html").read_text(), re.S)[0]
        for source, name in pages.items()
    }
    expected = {each: count_blocks(github.render(each.read_text())) for each in pages}
    assert {name: count_blocks(each) for name, each in articles.items()} == expected


@pytest.fixture(scope="module")
def page(site):
    handler = partial(SimpleHTTPRequestHandler, directory=site)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server, chromium() as browser:
        threading.Thread(target=server.serve_forever).start()
        try:
            with tab(browser, address := f"http://127.0.0.1:{server.server_port}") as page:
                page.goto(address)
                yield page
        finally:
            server.shutdown()


def test_a_former_address_leads_to_its_section(page):
    page.goto(urljoin(page.url, "/repair.html#records-of-a-stray-log"))
    expect(page).to_have_url(re.compile("/fix/repair.html#records-of-a-stray-log$"))
    expect(page.get_by_role("heading", name="Records of a stray log")).to_be_in_viewport()


@pytest.mark.parametrize("queries", [MESSAGES, TASKS], ids=["pasted messages", "everyday words"])
def test_the_search_has_the_right_page_among_its_first_three(page, queries):
    search, results = page.get_by_role("textbox", name="Search"), page.locator(".md-search-result__item")
    found = {}
    for message in queries:
        search.fill("")
        search.press("End")
        expect(results).to_have_count(0)
        search.fill(message)
        search.press("End")
        expect(results.first).to_be_visible()
        links = (each.locator("a").first.get_attribute("href") for each in results.all()[:3])
        found[message] = [re.search(r"(([a-z-]+/)?[\w-]+)\.html", each)[1] for each in links]
    assert {message: pages for message, pages in found.items() if queries[message] not in pages} == {}


def test_an_excerpt_shows_the_manuals_markup_characters_as_text(page):
    search = page.get_by_role("textbox", name="Search")
    search.fill("users.txt")
    search.press("End")
    expect(page.locator(".md-search-result__item").first).to_contain_text("-K : < users.txt")


def test_the_address_of_the_repository_switches_commands_and_links(tmp_path, monkeypatch):
    monkeypatch.setenv(REPOSITORY_VARIABLE, "https://git.example/owner/barnabas")
    copytree(ROOT / "docs/site", tmp_path / "docs/site")
    (tmp_path / "docs/site/redirects.yml").write_text("{}")
    (tmp_path / "docs/site/keywords.yml").write_text("{}")
    for name in (*OUTSIDE_PAGES, "LICENSE"):
        (tmp_path / name).write_text("# Title\n")
    (tmp_path / "README.md").write_text("\n\n".join(old for old, _ in REPLACEMENTS["README.md"]))
    links = "".join(f"[page](../{each})\n" for each in (*OUTSIDE_PAGES, "LICENSE"))
    (tmp_path / "docs/README.md").write_text(f"## Section\n\n{links}")
    built = build(tmp_path, tmp_path / "site")
    assert built.returncode == 0, built.stderr
    assert "pipx install barnabas" in (tmp_path / "site/overview.html").read_text()
    assert re.search(r"git\.example/owner/barnabas/blob/[\w.]+/LICENSE", (tmp_path / "site/index.html").read_text())


def test_each_kind_of_dead_link_fails_the_build(tmp_path):
    dead = "gone.md", "../README.md#no-such-section", "../ops/gone.sh"
    copytree(ROOT / "docs/site", tmp_path / "docs/site")
    (tmp_path / "docs/site/redirects.yml").write_text("former: gone")
    (tmp_path / "docs/site/keywords.yml").write_text("gone: words")
    for name in OUTSIDE_PAGES:
        (tmp_path / name).write_text("# Title\n")
    links = "".join(f"[page](../{each})\n" for each in OUTSIDE_PAGES)
    (tmp_path / "docs/README.md").write_text(
        " ".join(f"[dead]({each})" for each in dead) + f"\n\n## Section\n\n{links}"
    )
    built = build(tmp_path, tmp_path / "site")
    assert built.returncode and "Aborted with 5 warnings" in built.stdout + built.stderr, built.stderr
