"""The inventory of the cases' requests and outcomes, by API, listener and version.

It is collected while the cases run, from the requests and from Apache Kafka's responses, and stored in `inventory.tsv`,
from which `table.py` generates `compared.md`. `make conformance-table` rewrites the file. A case fails if it finds
something that the file lacks; after all cases, so does a line that no case produced.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

from protocol.apis import request_class
from protocol.compiler import resolve
from protocol.errors import ErrorCode
from protocol.fields import Array, String, Struct
from protocol.schema import Message
from tests.kafka.conformance.client import CLOSED, KEYS, NO_ANSWER, Exchange, build

FILE = Path(__file__).with_name("inventory.tsv")
SUCCESS = "success"
NULL, EMPTY, UNKNOWN = "null ", "empty ", "unknown "

# Fields that name a resource that may not exist, and values that match no resource.
NAMES = frozenset({"group_id", "groups", "groups_names", "member_id", "resource_name"}) | {
    "transactional_id",
    "transactional_ids",
    "v3_and_below_transactional_id",
    "name",
    "topic",
    "topic_id",
    "topic_name",
    "topic_names",
    "partition",
    "partition_index",
    "partition_indexes",
    "partitions",
}
UNKNOWN_NAME, UNKNOWN_ID, UNKNOWN_INDEX = "nobody.knows", bytes(range(16)), 9999
# Requests that create the resource that they name.
MAKERS = frozenset({"CreateTopics", "InitProducerId", "JoinGroup"})
LOWEST_METADATA_WITHOUT_CREATION = 4

HEAD = "# Written by `make conformance-table`: API, listener, what was asked or answered, versions.\n"


class Finding(NamedTuple):
    api: str
    listener: str
    what: str
    """SUCCESS, CLOSED, NO_ANSWER, the name of an error code; NULL, EMPTY or UNKNOWN and the place in the request."""
    version: int


gathered: set[Finding] = set()
"""The findings of all cases of this session so far."""


def findings(exchanges: Iterable[Exchange]) -> set[Finding]:
    return {Finding(each.api, each.listener, what, each.version) for each in exchanges for what in _of(each)}


def _of(exchange: Exchange) -> Iterator[str]:
    request = build(request_class(KEYS[exchange.api]), exchange.version, exchange.values)
    hollow = list(_hollow(request, exchange.version))
    yield from hollow
    if isinstance(exchange.answer, str):
        yield exchange.answer
        return
    found = set(codes(exchange.answer))
    yield from (ErrorCode(code).name for code in found if code)
    if not any(found) and not any(what.startswith(EMPTY) and "." not in what for what in hollow if _is_array(what)):
        yield SUCCESS


def _is_array(what: str) -> bool:
    return what.endswith("[]")


def _hollow(message: Message, version: int, prefix: str = "") -> Iterator[str]:
    """Finds the null, empty or unknown fields of a request; arrays are marked with brackets."""
    for name, field, _, element in resolve(type(message)):
        if not field.is_present(version):
            continue
        value = getattr(message, name)
        place = prefix + name + ("[]" if isinstance(field, Array) else "")
        if value is None:
            yield NULL + place
        elif isinstance(field, Array | String) and not value:
            yield EMPTY + place
        elif name in NAMES and element is None and is_unknown(value):
            yield UNKNOWN + place
        elif element is not None:
            for each in (value,) if isinstance(field, Struct) else value:
                yield from _hollow(each, version, f"{prefix}{name}.")


def is_unknown(value: Any) -> bool:
    return value in (UNKNOWN_NAME, UNKNOWN_ID, UNKNOWN_INDEX, [UNKNOWN_NAME], [UNKNOWN_INDEX])


def possible(api: str, version: int) -> set[str]:
    """Finds all fields that can be null, empty or unknown in a request of a version."""
    every = set(_possible(request_class(KEYS[api]), version))
    makes = api in MAKERS or (api == "Metadata" and version < LOWEST_METADATA_WITHOUT_CREATION)
    return {what for what in every if not what.startswith(UNKNOWN)} if makes else every


def _possible(cls: type[Message], version: int, prefix: str = "") -> Iterator[str]:
    for name, field, _, element in resolve(cls):
        if not field.is_present(version):
            continue
        place = prefix + name + ("[]" if isinstance(field, Array) else "")
        if field.is_nullable(version):
            yield NULL + place
        if isinstance(field, Array | String):
            yield EMPTY + place
        if name in NAMES and element is None:
            yield UNKNOWN + place
        if element is not None:
            yield from _possible(element, version, f"{prefix}{name}.")


def codes(answer: Any) -> Iterator[int]:
    """Finds all error codes of a response, at any depth, including 0."""
    if isinstance(answer, dict):
        for name, value in answer.items():
            if name.endswith("error_code"):
                yield value
            else:
                yield from codes(value)
    elif isinstance(answer, list):
        for each in answer:
            yield from codes(each)


def text(versions: Iterable[int]) -> str:
    """Versions as ranges: 0-3,5."""
    ranges: list[list[int]] = []
    for version in sorted(versions):
        if ranges and version == ranges[-1][1] + 1:
            ranges[-1][1] = version
        else:
            ranges.append([version, version])
    return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in ranges)


def versions(ranges: str) -> Iterator[int]:
    for each in ranges.split(","):
        first, _, last = each.partition("-")
        yield from range(int(first), int(last or first) + 1)


def written(rows: Iterable[Finding]) -> str:
    """The text of the file."""
    by_what: dict[tuple[str, str, str], set[int]] = {}
    for api, listener, what, version in rows:
        by_what.setdefault((api, listener, what), set()).add(version)
    lines = ("\t".join((*key, text(by_what[key]))) for key in sorted(by_what, key=_order))
    return HEAD + "".join(f"{line}\n" for line in lines)


def _order(key: tuple[str, str, str]) -> tuple[int, str, int, str]:
    api, listener, what = key
    kinds = (
        what == SUCCESS,
        *(what.startswith(kind) for kind in (NULL, EMPTY, UNKNOWN)),
        what not in (CLOSED, NO_ANSWER),
        True,
    )
    return KEYS[api], listener, kinds.index(True), what


@cache
def recorded() -> set[Finding]:
    """Returns the findings in the file."""
    lines = [line.split("\t") for line in FILE.read_text().splitlines() if line and not line.startswith("#")]
    return {
        Finding(api, listener, what, version) for api, listener, what, ranges in lines for version in versions(ranges)
    }
