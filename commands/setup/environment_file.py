"""Reads and edits files of environment variables, which have one NAME=VALUE per line.

systemd loads these files with `EnvironmentFile=`. For a node set up with `--dir`, Barnabas's own commands load the
files instead.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from commands.secret_files import parse_value, read_entries
from commands.setup.plan import SetupError
from config.definition import ConfigError
from config.text_file import decode_text

_ASSIGNMENT: Final = re.compile(r"\s*(?:export\s+)?([A-Za-z_][A-Za-z0-9_]*)\s*=\s*(.*?)\s*")
_EXPORT: Final = re.compile(r"\s*export\s+[A-Za-z_]")
_REFERENCE: Final = re.compile(r"\$(\{.*\}|\(.*\)|[A-Z_]+)")
_SPECIAL: Final = r'(["\\$`])'


def read_lines(file: Path) -> list[str]:
    """Returns the lines of a text file. Raises SetupError if it cannot be read or decoded."""
    try:
        return decode_text(file.read_bytes(), "text file")[0].splitlines()
    except OSError as error:
        raise SetupError(f"{file} cannot be read: {error.strerror}") from None
    except ConfigError as error:
        raise SetupError(f"{file}: {error}") from None


def read_variables(file: Path, *, is_for_systemd: bool = False) -> dict[str, str]:
    """Reads a file of NAME=VALUE lines. With `is_for_systemd`, lines that begin with `export` are ignored, because
    systemd ignores them.

    Raises SetupError for a malformed line. The message does not quote the line, because the file has secrets.
    """
    variables = {}
    for number, line in enumerate(read_lines(file), 1):
        if found := _ASSIGNMENT.fullmatch(line):
            if not (is_for_systemd and _EXPORT.match(line)):
                variables[found[1]] = _unquote(found[2])
        elif line.strip()[:1] not in ("", "#", ";"):
            raise SetupError(f"line {number} of {file} must have the form NAME=VALUE")
    return variables


def read_credentials(file: Path) -> dict[str, str]:
    """Reads an object store's credentials from a file of NAME=VALUE lines.

    A comment may follow a value, although systemd's environment files do not allow that.

    Raises ClientError if the file cannot be read, and SetupError if a line looks mistyped. If a typo went undetected,
    the store would report invalid credentials, with no hint of the cause.
    """
    variables: dict[str, str] = {}
    for number, line in read_entries(file):
        if re.fullmatch(r"\[.+\]", line):
            continue  # The name of a profile, as in ~/.aws/credentials.
        try:
            name, value = _parse_credential(line)
            if variables.setdefault(name, value) != value:
                raise ValueError("an earlier line gives this variable another value: keep only one")
        except ValueError as error:
            raise SetupError(f"line {number} of {file}: {error}") from None
    return variables


def _parse_credential(line: str) -> tuple[str, str]:
    found = _ASSIGNMENT.fullmatch(line)
    if found is None:
        raise ValueError("it must have the form NAME=VALUE")
    name, value = found[1].upper(), parse_value(line.partition("=")[2])
    if found[2].startswith('"'):
        value = _unquote(f'"{value}"')
    if not value.isprintable():
        raise ValueError("the value has a control character")
    if _REFERENCE.fullmatch(value) and not found[2].startswith("'"):
        raise ValueError(
            "variables and commands are not expanded: write the value itself, in single quotes if it has $"
        )
    if name.endswith(("_KEY", "_KEY_ID")) and not value.startswith("{"):  # Google's key is JSON.
        if not value:
            raise ValueError(f"{name} has no value")
        if found[2].startswith(value) and re.search(r"\s|[,;]$", value):
            raise ValueError(f"{name} has a space, or ends with , or ; - put the key in quotes if that is part of it")
    return name, value


def find_misread_lines(file: Path, *, is_for_systemd: bool) -> list[str]:
    """Returns a warning for each line that the service would not read as the user expects. `file` is an environment
    file.

    For example, a trailing `# comment` becomes part of the value.
    """
    return [
        f"line {number} of {file}: {problem}"
        for number, line in enumerate(read_lines(file), 1)
        if (problem := _find_problem(line, is_for_systemd=is_for_systemd))
    ]


def _find_problem(line: str, *, is_for_systemd: bool) -> str | None:
    found = _ASSIGNMENT.fullmatch(line)
    if found is None:
        return None
    if is_for_systemd and _EXPORT.match(line):
        return "systemd ignores a line with `export`, and writes its value to the journal; remove that word"
    if _unquote(found[2]) != found[2]:
        return None
    if re.search(r"\s#", found[2]):
        return "the text from # on is part of the value; move a comment to a line of its own"
    if is_for_systemd and "\\" in found[2]:
        return "systemd drops a backslash outside quotes; put the value in single quotes"
    return None


def set_variables(text: str, changes: Mapping[str, str | None]) -> str:
    """Returns the text of an environment file with the variables in `changes` set. A value of None removes the
    variable.
    """
    kept = [line for line in text.splitlines() if not ((found := _ASSIGNMENT.fullmatch(line)) and found[1] in changes)]
    added = [f"{name}={_quote(value)}" for name, value in changes.items() if value is not None]
    return "".join(f"{line}\n" for line in (*kept, *added))


def _quote(value: str) -> str:
    """Quotes a variable's value if necessary. Needless quotes are avoided, because `docker run --env-file` treats
    quotes as part of the value.
    """
    if re.fullmatch(r"[A-Za-z0-9_.,:/+=\[\]-]*", value):
        return value
    return '"' + re.sub(_SPECIAL, r"\\\1", value) + '"'


def _unquote(value: str) -> str:
    if len(value) < 2 or value[0] != value[-1] or value[0] not in "'\"":
        return value
    return value[1:-1] if value[0] == "'" else re.sub(rf"\\{_SPECIAL}", r"\1", value[1:-1])
