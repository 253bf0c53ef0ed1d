"""Follows docs/start/tutorial.md from its second step on. tests/packaging covers the installation."""

import re
from urllib.request import urlopen

import pytest

from tests.support.launcher import ROOT

pytestmark = pytest.mark.extended


def test_the_tutorial(shell):
    page = (ROOT / "docs/start/tutorial.md").read_text()
    shell.save_files(page)
    results = {}
    for line, shown in re.findall(r"^\$ (.*)\n((?:[^$`].*\n)*)", page, re.M):
        results[line] = done = shell.run(line)
        if shown:
            assert sorted(done.stdout.splitlines()) == shown.splitlines(), line
    assert '"lag": 1' in results["barnabas group describe billing"].stdout
    assert "amount" in results["barnabas schema register payments-value renamed.avsc || echo refused"].stderr
    assert "1 passed" in results["pytest -q test_shop.py"].stdout

    links = re.findall(r"\((http://localhost:8080/\S+)\) \|.*`(.+)`", page)
    assert len(links) == 4
    for url, text in links:
        with urlopen(shell.adapt(url)) as response:
            assert text in response.read().decode(), url
