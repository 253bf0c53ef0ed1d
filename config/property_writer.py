"""Writes settings as a .properties file. `java.util.Properties` and Barnabas read the file identically, whichever
encoding they assume.
"""

from __future__ import annotations

from collections.abc import Mapping

from config.checks import BUILT_IN, find_key
from config.definition import Effect
from config.node_config import NodeConfig
from config.property_text import find_lines, split_lines

_LETTERS = {"\t": "t", "\n": "n", "\r": "r", "\f": "f"}


def settings_to_write(config: NodeConfig) -> str:
    """Returns the text of a .properties file that reproduces this configuration.

    A setting that has no effect in Barnabas is included only if the user has set it.
    """
    written: dict[str, str] = {}
    for name, text in config.original.items():
        key = find_key(name)
        if config.sources.get(name) != BUILT_IN or key is None or key.effect is not Effect.NONE:
            written[name] = text
    return as_properties(written)


def as_properties(settings: Mapping[str, str]) -> str:
    lines = (f"{_escape(key, is_key=True)}={_escape(settings[key])}\n" for key in sorted(settings))
    return "".join(lines)


def set_properties(text: str, changes: Mapping[str, str | None]) -> str:
    """Applies `changes` to the text of a .properties file, and returns the new text. A value of None removes a setting.
    All other lines stay.
    """
    entries = {key: [] if value is None else as_properties({key: value}).splitlines() for key, value in changes.items()}
    lines = split_lines(text)
    for key, numbers in reversed(list(find_lines(text, changes))):
        lines[numbers.start : numbers.stop] = entries.pop(key, [])
    if lines and not lines[-1]:
        lines.pop()
    if lines and lines[-1].endswith("\\"):
        lines.append("")  # Otherwise it would continue into the first added line.
    lines += [line for entry in entries.values() for line in entry]
    line_end = "\r\n" if "\r\n" in text else "\n"
    return "".join(line + line_end for line in lines)


def _escape(text: str, *, is_key: bool = False) -> str:
    """Escapes a key or value for a .properties file.

    It escapes as little as possible, because people read and search the file.
    """
    written = []
    for position, character in enumerate(text):
        if character == " " and (is_key or position == 0):
            written.append("\\ ")
        elif character in "\\\t\n\r\f" or (is_key and character in "=:#!"):
            written.append("\\" + _LETTERS.get(character, character))
        elif " " <= character <= "~":
            written.append(character)
        else:
            units = character.encode("utf-16-be", "surrogatepass")
            written += [f"\\u{int.from_bytes(units[at : at + 2]):04x}" for at in range(0, len(units), 2)]
    return "".join(written)
