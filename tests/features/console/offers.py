"""Finds the changes that a page offers."""

import re

from starlette.routing import compile_path

from gateway.console.changes.table import CHANGES


def list_offered(page):
    """Returns the paths of the rows of `CHANGES` to which the page has a link or a form."""
    targets = set(re.findall(r'(?:href|action)="(/[^"?]*)', page))
    return {each.path for each in CHANGES if any(map(compile_path(each.path)[0].match, targets))}
