"""Plans changes to generated configuration files, which users may have edited.

In an existing settings file, a command changes only the keys that its printed plan lists.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

from commands.connecting.connection import read_properties
from commands.setup.default_changes import Upgrade, format_header, plan_upgrade, read_revision, update_header
from commands.setup.environment_file import read_lines, read_variables, set_variables
from commands.setup.plan import SetupError
from commands.setup.unit_file import edit_unit, parse_unit
from common.paths import exists
from common.text_encoding import LATIN_1, decode_bytes
from common.version import __version__
from config.checks import find_key
from config.property_file import read_text
from config.property_writer import set_properties

_SHOWN_KEYS: Final = re.compile(
    r".*(servers|brokers|listeners|host|host\.name|port|url|factor|isr|roles|dirs|node\.id|client\.auth)"
)
"""Matches keys whose values are safe to print when a setup command shows its planned file changes.

The pattern is not consulted in two cases:

- The value of a known broker setting is printed unless the setting is marked as secret.
- In a systemd unit, the values of all remaining keys are printed.
"""
_ADVICE: Final = "Keep this line. You may edit the others: commands change only the keys in their plan."


class FileChange(NamedTuple):
    file: Path
    content: bytes
    mode: int
    description: list[str]
    values: Mapping[str, Any] | None = None
    """The changed keys with their new values, or None if the whole file is written.

    The mapping is empty if an upgrade changes only the header comment at the top of the file.
    """


class FileFormat(NamedTuple):
    read: Callable[[Path], Mapping[str, Any]]
    edit: Callable[[str, Mapping[str, Any]], str]
    empty: str | None = None
    """The initial text of a new file, if the format cannot have a header comment: `{}` for JSON. Otherwise None."""


def _read_json(file: Path) -> dict[str, Any]:
    try:
        return dict(json.loads("\n".join(read_lines(file))))
    except (ValueError, TypeError) as error:
        raise SetupError(f"{file} is not a JSON object ({error}): correct or delete it") from None


def _edit_json(text: str, changes: Mapping[str, Any]) -> str:
    edited = {**json.loads(text), **changes}
    removed = {key for key, value in changes.items() if value is None}
    return json.dumps({key: value for key, value in edited.items() if key not in removed}, indent=2) + "\n"


_FORMATS: Final = {
    ".properties": FileFormat(lambda file: read_properties(str(file)), set_properties),
    ".env": FileFormat(read_variables, set_variables),
    ".service": FileFormat(lambda file: parse_unit(read_text(file)), edit_unit),
    ".json": FileFormat(_read_json, _edit_json, "{}"),
}


def read_settings(file: Path) -> Mapping[str, Any]:
    """Returns the keys and values of a properties, environment, unit or JSON file. The result is empty for a missing
    file.
    """
    return _FORMATS[file.suffix].read(file) if exists(file) else {}


def plan_content(file: Path, content: str, mode: int) -> list[FileChange]:
    """Plans to write a whole file, such as a certificate. Returns no change if the file already has this content."""
    if exists(file) and file.read_bytes() == content.encode():
        return []
    return [FileChange(file, content.encode(), mode, [f"{file.name}: {'replaced' if exists(file) else 'new'}"])]


def plan_settings(
    file: Path,
    before: Mapping[str, Any],
    after: Mapping[str, Any],
    mode: int,
    overrides: Mapping[str, str | None] = {},
    *,
    is_upgrade: bool = False,
) -> list[FileChange]:
    """Plans the changes to one generated settings file. A missing file is created.

    `before` has the settings that would be generated for the host's old state, and `after` has the settings for its new
    state. Only the keys that differ between `before` and `after` are written to an existing file. This keeps the user's
    edits to other keys.

    `overrides` are always written, and a value of None removes the key. With `is_upgrade`, the file also gets the
    default values that have changed since it was written.
    """
    form = _FORMATS[file.suffix]
    if not exists(file):
        text = form.edit(form.empty or f"{format_header()}. {_ADVICE}\n", {**after, **overrides})
        shown = [_describe(file, key, value) for key, value in overrides.items() if value != after.get(key)]
        return [FileChange(file, text.encode(), mode, [f"{file.name}: new", *shown])]
    present = form.read(file)
    text = read_text(file)
    upgrade = plan_upgrade(file.name, read_revision(text), present)
    keys = [key for key in {**before, **after} if after.get(key) != before.get(key)]
    keys = [key for key in keys if key in present or key not in upgrade.excluded]
    if is_upgrade:
        keys += upgrade.due
    wanted = {key: after.get(key) for key in keys} | dict(overrides)
    changes = {key: value for key, value in wanted.items() if value != present.get(key)}
    description = [_describe(file, key, value) for key, value in changes.items()]
    new_text = edit_settings(file, changes)
    if is_upgrade and update_header(text) != text:
        new_text = update_header(new_text)
        description += _describe_upgrade(file, upgrade, {**present, **changes}, after)
    if new_text == text:
        return []
    return [FileChange(file, encode_settings(file, new_text), mode, description, changes)]


def edit_settings(file: Path, changes: Mapping[str, Any]) -> str:
    """Returns the text that a settings file would have after applying `changes`. Does not write the file."""
    text = read_text(file)
    return _FORMATS[file.suffix].edit(text, changes) if changes else text


def encode_settings(file: Path, text: str) -> bytes:
    """Encodes a settings file's new text in UTF-8, unless the existing file is a properties file in Latin-1.

    Such a file stays in Latin-1. Apache Kafka reads Latin-1, so changing the file's encoding would change the non-ASCII
    values that are already in the file.
    """
    is_latin_1 = file.suffix == ".properties" and decode_bytes(file.read_bytes())[1] == LATIN_1
    return text.encode(LATIN_1 if is_latin_1 else "utf-8")


def _describe_upgrade(
    file: Path, upgrade: Upgrade, result: Mapping[str, Any], defaults: Mapping[str, Any]
) -> list[str]:
    lines = [f"{file.name}: updated for release {__version__}"]
    for key, change in (upgrade.due | upgrade.edited).items():
        if result.get(key) != defaults.get(key):
            lines.append(f"  {key} keeps your edit, instead of its new default: {change.reason}")
        elif key in upgrade.due and not change.is_old_default(defaults.get(key)):
            lines.append(f"  {key} has a new default: {change.reason}")
    return lines


def _describe(file: Path, key: str, value: object) -> str:
    if value is None:
        return f"{file.name}: remove {key}"
    if (known := find_key(key)) is not None:
        is_shown = not known.is_sensitive
    else:
        is_shown = file.suffix == ".service" or _SHOWN_KEYS.fullmatch(key) is not None
    return f"{file.name}: {key}={value}" if is_shown else f"{file.name}: set {key}"
