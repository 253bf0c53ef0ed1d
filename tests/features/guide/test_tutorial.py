"""Follows the README's start and docs/start/tutorial.md. tests/packaging covers the installation and Compose."""

import re
import shlex
from urllib.request import urlopen

import pytest

from tests.support.launcher import ROOT
from tests.support.manual import readme_blocks, readme_commands

pytestmark = pytest.mark.extended


def test_the_start_of_the_readme(shell):
    produce, consume = readme_commands()
    shell.run(produce)
    assert "hello" in shell.run(consume).stdout
    program, _ = readme_blocks("python")
    shell.run(shlex.join(["python", "-c", program]))
    assert "from Python" in shell.run(consume).stdout


def test_the_pytest_example_of_the_readme(shell):
    _, example = readme_blocks("python")
    shell.run(f"printf %s {shlex.quote(example)} > test_order.py")
    assert "1 passed" in shell.run("pytest -q test_order.py").stdout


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
