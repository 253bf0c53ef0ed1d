"""The kinds of findings, as the source of `doctor` has them."""

import ast
import re

from tests.support.launcher import ROOT


def find_kinds_in_source():
    """Returns the words with hyphens in the checks, other than those of suggested commands."""
    found = set()
    for path in (ROOT / "admin/diagnosis/findings").glob("*.py"):
        nodes = list(ast.walk(ast.parse(path.read_text())))
        commands = [each for each in nodes if isinstance(each, ast.Call) and "command" in ast.unparse(each.func)]
        words = {word for call in commands for word in call.args}
        texts = [str(each.value) for each in nodes if isinstance(each, ast.Constant) and each not in words]
        found |= {text for text in texts if re.fullmatch(r"[a-z]+(-[a-z]+)+", text)}
    return found - {"barnabas-check"}  # an object in the tiered store
