"""The changes that make two JSON Schemas incompatible, each with Confluent's error type, a path and an explanation."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from schemas.errors import shown
from schemas.schema import Incompatibility, Sides


class Step(NamedTuple):
    """One step of a path into a JSON Schema: a keyword, and the property name or item index that follows it, if any."""

    keyword: str
    name: str | int | None = None


class Fault(NamedTuple):
    """One incompatibility between two subschemas.

    `path` starts at these subschemas, and not at the root schema. Several paths from the root may lead to the same pair
    of subschemas. The pair is compared only once, and its fault is reused for each of these paths.
    """

    error_type: str
    # The predicate of the sentence, with {reader} and {writer}, and with {0} and {1} for the details.
    predicate: str
    details: tuple[str, ...] = ()
    path: tuple[Step, Fault] | None = None
    # A fault further inside, which says more than this one.
    cause: Fault | None = None

    def under(self, step: Step) -> Fault:
        return self._replace(path=(step, self))

    def steps(self) -> Iterator[Step]:
        path = self.path
        while path:
            yield path[0]
            path = path[1].path


def to_incompatibility(fault: Fault, sides: Sides) -> Incompatibility:
    steps = list(fault.steps())
    pointer = "/".join(step.keyword if step.name is None else f"{step.keyword}/{step.name}"[:200] for step in steps)
    innermost = fault
    while innermost.cause:
        innermost = innermost.cause
        steps += innermost.steps()
    names = "".join(_describe_step(step) for step in steps[-50:]).removeprefix(".")
    subject = f"The property {shown(names)}" if names else "The value"
    reader, writer = (f"the {side} schema" for side in sides)
    sentence = f"{subject} {innermost.predicate.format(*innermost.details, reader=reader, writer=writer)}."
    description = f"{sentence[:-1]} (path '#/{pointer[:2000]}')"
    return Incompatibility(
        fault.error_type, f'{{errorType:"{fault.error_type}", description:"{description}"}}', sentence
    )


def _describe_step(step: Step) -> str:
    if step.keyword in ("properties", "required"):
        return f".{step.name}"
    if step.keyword == "items":
        return f"[{'' if step.name is None else step.name}]"
    return ""
