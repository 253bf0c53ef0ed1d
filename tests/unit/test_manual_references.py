"""The sections that messages and tests name exist. Many of those tests are long, and would notice a move too late."""

import ast
import re

import yaml

from tests.support.launcher import ROOT
from tests.support.manual import PAGES, blocks, section

TITLES = {name: re.findall(r"^## (.+)", page.read_text(), re.M) for name, page in PAGES.items()}


def parse_files(pattern, *words):
    """Yields the syntax nodes of each file that has one of the words."""
    for path in ROOT.glob(pattern):
        source = path.read_text()
        if any(word in source for word in words):
            yield path.relative_to(ROOT), list(ast.walk(ast.parse(source)))


def test_a_message_names_the_file_of_its_section():
    messages = []
    for path, nodes in parse_files("[!.]*/**/*.py", "the manual"):
        if path.parts[0] not in ("tests", "docs", "ops", "dist", "build"):
            docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
            texts = [str(node.value) for node in nodes if isinstance(node, ast.Constant) and node not in docstrings]
            messages += [text for text in texts if re.search("(in|of|see) the manual", text)]
    assert messages
    for message in messages:
        found = re.search(r"""(?:["']([^"']+)["'] in )?([\w/-]+)\.md (?:of|in) the manual""", message)
        assert found and found[1] in (None, *TITLES[found[2]]), message


def read_call(node):
    """Returns the page, the title and the language if this is a call that reads the manual, with literal arguments."""
    if not isinstance(node, ast.Call):
        return None
    name = ast.unparse(node.func).rpartition(".")[2]
    match name, [getattr(each, "value", None) for each in node.args]:
        case "blocks", [str(page), str(title), str(language)]:
            return page, title, language
        case "follow", [str(page), str(title), *_]:
            return page, title, "sh"
        case "section", [str(page), str(title)]:
            return page, title, None
    return None


def test_each_test_finds_its_blocks():
    calls = []
    for path, nodes in parse_files("tests/**/*.py", "tests.support.manual", "operator.follow("):
        targets = {node.value: node.targets[0] for node in nodes if isinstance(node, ast.Assign)}
        calls += [(path, *call, targets.get(node)) for node in nodes if (call := read_call(node))]
    assert calls
    assert [(path, title) for path, page, title, *_ in calls if title not in ("", *TITLES[page])] == []
    for path, page, title, language, target in calls:
        found = blocks(page, title, language) if language else section(page, title)
        assert found, (path, title)
        if isinstance(target, ast.Tuple | ast.List) and "*" not in ast.unparse(target):
            assert len(found) == len(target.elts), (path, title)


CITED_BY_RELEASES = {
    "containers": ["In place of Redpanda"],
    "install": ["On a server"],
    "repair": ["A node from an old snapshot", "Records of a stray log", "Two histories of metadata"],
    "security": ["ACLs"],
    "setup-by-hand": ["From one node to three"],
    "tiering": [],
    "upgrade": ["Installing an older release", "Going back by a restore"],
}


def test_the_sections_that_messages_of_released_versions_name_stay():
    """Users of those versions read the newest site."""
    redirects = yaml.safe_load((ROOT / "docs/site/redirects.yml").read_text())
    kept = {
        page: [each for each in titles if each in TITLES[redirects[page]]] for page, titles in CITED_BY_RELEASES.items()
    }
    assert kept == CITED_BY_RELEASES
