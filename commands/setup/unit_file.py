"""Reads and edits a systemd unit file as a mapping with keys such as `Service.ExecStart`.

If the unit repeats a key, the values are joined with newlines.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

_COMMENT: Final = r"[ \t]*[#;].*\n"
_LINE: Final = re.compile(rf"{_COMMENT}|(?:.*\\\r?\n(?:{_COMMENT})*)*.*\n")
"""Matches one logical line of a systemd unit: a comment, or a line together with its backslash continuations.

Comments between the continuation lines are part of the match.
"""


class _Line(NamedTuple):
    text: str
    section: str
    key: str | None = None
    value: str = ""


def parse_unit(text: str) -> dict[str, str]:
    values: dict[str, list[str]] = {}
    for line in _split(text):
        if line.key is not None:
            values.setdefault(line.key, []).append(line.value)
    return {key: "\n".join(each) for key, each in values.items()}


def edit_unit(text: str, changes: Mapping[str, str | None]) -> str:
    """Returns the text of a systemd unit with the keys in `changes` set. A value of None removes the key. All other
    lines stay.
    """
    for key, value in changes.items():
        text = _set_key(text, key, value)
    return text


def _set_key(text: str, key: str, value: str | None) -> str:
    section, _, name = key.partition(".")
    added = "" if value is None else "".join(f"{name}={each}\n" for each in value.split("\n"))
    lines = list(_split(text))
    texts = ["" if each.key == key else each.text for each in lines]
    of_key = [number for number, each in enumerate(lines) if each.key == key]
    of_section = [number for number, each in enumerate(lines) if each.section == section and each.text.strip()]
    if places := of_key or of_section:
        texts[places[-1]] += added
    elif added:
        texts.append(f"\n[{section}]\n{added}")
    return "".join(texts)


def _split(text: str) -> Iterator[_Line]:
    section = ""
    for line in _LINE.findall(text.removesuffix("\n") + "\n"):
        content = line.strip()
        if content.startswith("["):
            section = content.strip("[]")
        name, equals, value = content.partition("=")
        if equals and not content.startswith(("#", ";")):
            yield _Line(line, section, f"{section}.{name.strip()}", value.strip())
        else:
            yield _Line(line, section)
