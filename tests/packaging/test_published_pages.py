"""The repository's address switches the page on PyPI, the site and `--help`."""

import re

import pytest
from hatchling.builders.wheel import WheelBuilder

from commands import main
from hatch_build import REPOSITORY_VARIABLE
from ops.release import ReleaseError
from ops.release.published_pages import REPLACEMENTS, Repository
from ops.release.readme_commands import parse_quick_start
from tests.packaging.programs import ROOT

URL = "https://git.example/owner/barnabas"
RELEASE = Repository(URL, "1.2.0")
README = (ROOT / "README.md").read_text()
PUBLISHED_README = RELEASE.published_page("README.md", README)


def test_each_link_on_pypi_leads_to_a_file_of_the_tag():
    links = re.findall(r"\]\((.+?)\)", RELEASE.pypi_page(README))
    files = [re.fullmatch(rf"{URL}/(blob|raw)/v1\.2\.0/([^#]+).*", each) for each in links]
    assert len(links) == PUBLISHED_README.count("](") and all(files)
    assert [each[2] for each in files if not (ROOT / each[2]).is_file()] == []
    assert [each[2] for each in files if each[1] == "raw"] == ["docs/pictures/overview.png"]


def test_an_absolute_link_stays():
    link = "[Kafka](https://kafka.example/documentation#design)"
    assert RELEASE.pypi_page(README + link).endswith(link)


def test_a_build_without_a_tag_links_to_the_default_branch():
    assert Repository(URL, "1.2.0+g1a2b3c4d").manual_url == f"{URL}/blob/HEAD/docs/README.md"


def test_no_published_page_has_a_placeholder_or_denies_the_publication():
    for_clone = re.compile(r"git\+URL|clone address|not published on|(pipx|tool) install( --force)? '?\.")
    pages = {str(each.relative_to(ROOT)): each.read_text() for each in (ROOT / "README.md", *ROOT.glob("docs/**/*.md"))}
    assert {path for path, text in pages.items() if for_clone.search(text)} == set(REPLACEMENTS)
    assert [path for path, text in pages.items() if for_clone.search(RELEASE.published_page(path, text))] == []


def test_a_reworded_page_is_not_published():
    with pytest.raises(ValueError, match=r"README\.md no longer has .*pipx install"):
        RELEASE.pypi_page(README.replace("pipx install .", "pipx install ./"))


@pytest.mark.parametrize("url", ["owner/barnabas", "git@git.example:owner/barnabas", f"{URL}.git", f'{URL}"'])
def test_only_the_address_of_a_web_page_is_accepted(url):
    with pytest.raises(ValueError, match="https://HOST/OWNER/NAME"):
        Repository(url, "1.2.0")


def test_only_a_build_with_the_address_changes_the_page(monkeypatch):
    monkeypatch.delenv(REPOSITORY_VARIABLE, raising=False)
    plain = WheelBuilder(str(ROOT)).metadata.core
    assert (plain.readme, plain.urls) == (README, {})
    monkeypatch.setenv(REPOSITORY_VARIABLE, f"{URL}/")
    published = WheelBuilder(str(ROOT)).metadata.core
    assert published.urls["Source"] == URL
    assert parse_quick_start(published.readme).installations == ("pipx install barnabas", "uv tool install barnabas")


def test_the_help_names_the_manual_only_if_the_build_knows_it(monkeypatch):
    assert "The manual" not in main.build_main_parser()[0].format_help()
    monkeypatch.setattr(main, "MANUAL_URL", RELEASE.manual_url)
    assert f"The manual: {RELEASE.manual_url}" in main.build_main_parser()[0].format_help().splitlines()


def test_the_rehearsal_finds_the_commands_of_the_readme():
    found = parse_quick_start(PUBLISHED_README)
    assert (found.serve, found.value) == ("barnabas serve", "hello")
    assert found.commands == ("barnabas produce greetings hello", "barnabas consume greetings -e")
    with pytest.raises(ReleaseError, match="another form"):
        parse_quick_start(PUBLISHED_README.replace("\n$ ", "\n% "))
