"""The packages, files, names and links in the documents exist."""

from __future__ import annotations

import ast
import re
import tomllib
from pathlib import Path

import pytest

from commands.client import COMMANDS
from commands.kafka.names import TOOL_NAMES as KAFKAS
from tests.support.manual import PAGES

ROOT = Path(__file__).resolve().parents[2]
FOLDER = re.compile(r"^\| `(\w+)` \| .+\.\ \|$", re.MULTILINE)
NUMBER = re.compile(r"\d+(?:[.,]\d+)*")
FIGURE = re.compile(rf"({NUMBER.pattern}) (ms|s|MB)\b")


def tree() -> list[Path]:
    return [path for top in sorted(ROOT.glob("[!.]*")) for path in (top, *top.rglob("*"))]


def folders() -> list[str]:
    text = (ROOT / "ARCHITECTURE.md").read_text()
    return FOLDER.findall(text[text.index("| package of `broker/`") :].partition("\n\n")[0])


def test_the_table_of_broker_packages_has_the_order_of_the_import_contract() -> None:
    contracts = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
    [layers] = [contract["layers"] for contract in contracts if contract.get("containers") == ["broker"]]
    assert folders() == layers


@pytest.mark.parametrize(
    "document",
    [
        "ARCHITECTURE.md",
        "CONTRIBUTING.md",
        "ops/release/README.md",
        "tests/INVARIANTS.md",
        "tests/README.md",
        "tests/faults/mutation/README.md",
    ],
)
def test_files_that_a_document_names_are_there(document: str) -> None:
    text = (ROOT / document).read_text()
    names = {
        name
        for name in re.findall(r"`([\w./]+\.(?:py|java|tsv|md|c|h)|\w[\w./]*/|tests/[\w/]+)`", text)
        if "_app" not in name
    }
    paths = [f"/{path.relative_to(ROOT)}" for path in tree()]
    missing = {name for name in names if not any(path.endswith(f"/{name.rstrip('/')}") for path in paths)}
    assert names
    assert missing == set()


def anchor(heading: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def test_each_step_of_a_request_path_names_a_definition_of_its_file() -> None:
    text = (ROOT / "ARCHITECTURE.md").read_text()
    paths = text[text.index("## Request paths") : text.index("## Rules for all code")]
    steps = re.findall(r"^\d+\. `([\w/]+\.py)`: `([\w.]+)`", paths, re.MULTILINE)
    assert steps
    assert len(steps) == len(re.findall(r"^\d+\. ", paths, re.MULTILINE))
    for file, name in steps:
        outer, _, inner = name.partition(".")
        source = (ROOT / file).read_text()
        assert re.search(rf"^(class|def|async def) {outer}\b", source, re.MULTILINE), f"{file} has no {outer}"
        assert not inner or re.search(rf"^    (async )?def {inner}\b", source, re.MULTILINE), f"{file} has no {name}"


def test_classes_and_constants_in_the_architecture_exist() -> None:
    names = set(re.findall(r"`(_?[A-Z]\w+)[.`]", (ROOT / "ARCHITECTURE.md").read_text()))
    sources = [path for path in tree() if path.suffix == ".py" and ROOT / "tests" not in path.parents]
    definition = re.compile(r"^(?:class )?(\w+)", re.MULTILINE)
    assert names
    assert names - {name for path in sources for name in definition.findall(path.read_text())} == set()


def test_links_between_documents_lead_somewhere() -> None:
    texts = {path: path.read_text() for path in tree() if path.suffix == ".md"}
    anchors = {path: {anchor(each) for each in re.findall("^#+ (.+)$", text, re.M)} for path, text in texts.items()}
    links = [
        (document, (document.parent / target).resolve() if target else document, place)
        for document, text in texts.items()
        for target, place in re.findall(r"\]\(([^)#\s]*)#?([^)\s]*)\)", text)
        if "://" not in target
    ]
    assert links
    assert [(str(document), str(target)) for document, target, _ in links if not target.exists()] == []
    assert [(str(document), place) for document, target, place in links if place and place not in anchors[target]] == []


def test_barnabas_is_installed_from_its_repository() -> None:
    """Until a release is published, anybody could put a barnabas on PyPI. So only its own pages install by name."""
    by_name = re.compile(r"""\b(install|add|uvx) ['"]?(pytest-)?barnabas\b""")
    allowed = {"published_pages.py", "test_published_pages.py", "test_site.py", Path(__file__).name}
    texts = [path for path in tree() if path.suffix in {".md", ".py", ".toml"} and path.name not in allowed]
    assert [str(path) for path in texts if by_name.search(path.read_text())] == []
    for example in (ROOT / "examples").glob("*/pyproject.toml"):
        project = tomllib.loads(example.read_text())
        assert "pytest-barnabas" in project["dependency-groups"]["dev"]
        source = example.parent / project["tool"]["uv"]["sources"]["pytest-barnabas"]["path"]
        assert source.resolve() == ROOT / "barnabas" / "testing"


def _figures(text: str) -> set[tuple[str, str]]:
    """Returns numbers with their units. A table has the unit in a column of its own, and a range after each median."""
    rows = re.findall(r"\| (ms|s|MB)(?:, [\w ]+)? (\|.*)", text)
    medians = {(number, unit) for unit, cells in rows for number in re.findall(rf"\| ({NUMBER.pattern}) \(", cells)}
    return medians | set(FIGURE.findall(text))


def test_the_figures_of_the_readme_are_on_the_page_that_it_links_to() -> None:
    # A table has its link in the next paragraph. Kafka's heap is a condition, not a result.
    readme = re.sub(r"\d+ MB of heap", "", (ROOT / "README.md").read_text()).replace("|\n\n", "|\n")
    claims = [part for part in re.split(r"\n- |\n\n", readme) if FIGURE.search(part)]
    assert claims
    for claim in claims:
        [page] = re.findall(r"\]\((docs/[\w/-]+\.md)", claim)
        assert set(FIGURE.findall(claim)) <= _figures((ROOT / page).read_text()), claim


def test_the_readme_counts_the_tests_of_kafka_as_their_report_does() -> None:
    report = (ROOT / "tests/kafka/upstream_suite/outcomes.md").read_text()
    [(on_kafka, here)] = re.findall(r"(\d+) of \d+ tests pass on Apache Kafka\. (\d+) of those pass here", report)
    assert f" {int(here):,} of {int(on_kafka):,} selected " in (ROOT / "README.md").read_text()


def test_upgrade_notes_come_first_in_their_release() -> None:
    releases = (ROOT / "CHANGELOG.md").read_text().split("\n## ")[1:]
    with_notes = [each.partition("\n\n") for each in releases if re.search(r"^### .*upgrad", each, re.M | re.I)]
    assert {title.split()[0] for title, _, _ in with_notes} >= {"0.5.0", "0.6.0", "0.7.0"}
    assert [title for title, _, text in with_notes if not text.startswith("### Before you upgrade\n")] == []


def test_the_index_links_to_every_page() -> None:
    linked = set(re.findall(r"\]\(([\w/-]+)\.md", (ROOT / "docs" / "README.md").read_text()))
    assert PAGES.keys() - linked == {"README"}


def test_the_manual_is_complete_without_the_repository() -> None:
    """The package for servers installs the manual alone. Two pages say what else the repository has."""
    link = re.compile(r"\]\((\.\./)+(tests|bench|broker|protocol|storage)/")
    assert {name for name, page in PAGES.items() if link.search(page.read_text())} == {
        "README",
        "reference/performance",
    }


def test_the_page_on_installing_names_extras_that_exist() -> None:
    extras = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]
    named = set(re.findall(r"^\| `(\w+)` \|", (ROOT / "docs/start/install.md").read_text(), re.MULTILINE))
    assert named
    assert named <= extras.keys()


def test_the_page_of_commands_has_all_of_them() -> None:
    text = (ROOT / "docs/develop/commands.md").read_text()
    assert [name for name in KAFKAS if not re.search(rf"`{name}[` ]", text)] == []
    assert [name for name in COMMANDS if not re.search(rf"(`|barnabas ){name}[` ]", text)] == []


def test_no_message_of_an_installed_package_names_a_document() -> None:
    """pip does not install docs/."""
    wheel = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["build"]["targets"]["wheel"]
    sources = [path for top in (*wheel["packages"], *wheel["force-include"]) for path in (ROOT / top).rglob("*.py")]
    found = []
    for path in sources:
        source = path.read_text()
        if "docs/" in source:
            nodes = list(ast.walk(ast.parse(source)))
            docstrings = {id(node.value) for node in nodes if isinstance(node, ast.Expr)}
            texts = [node for node in nodes if isinstance(node, ast.Constant) and id(node) not in docstrings]
            found += [f"{path}:{node.lineno}" for node in texts if "docs/" in str(node.value)]
    assert sources
    assert found == []
