"""Describes what a test node has refused or dropped, for the report of a failed test."""

from __future__ import annotations

from admin.diagnosis.findings.refusals import describe_refusals
from client.advice import command
from common.escaping import escape
from protocol.extensions.refusals import Refusal


def format_refusals(rows: list[Refusal]) -> list[str]:
    """Returns a description and a remedy for each thing that the node has refused, such as a client's request.

    Everything in `rows` is reported, even a refusal that happened only once.
    """
    found = describe_refusals(rows, command)
    return ["\n  ".join(map(escape, [each.text, *each.remedy.split("\n")])) for each in found]
