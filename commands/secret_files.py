"""Reads hand-written files that hold secrets. No error message or warning quotes the content of these files."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from client.errors import ClientError
from config.definition import ConfigError
from config.text_file import decode_text, decode_unicode

_QUOTES: Final = "\"'\u201c\u201d\u201e\u2018\u2019"
"""Plain and typographic quotation marks.

Word processors and chat programs replace plain quotes with typographic ones.
"""
_QUOTED: Final = re.compile(rf"[{_QUOTES}](.*?)[{_QUOTES}](?:\s+[#;].*)?")
_COMMENT: Final = re.compile(r"\s+[#;].*")
_INVISIBLE: Final = re.compile("[\u200b-\u200f\u2060\ufeff\x1a]")
"""Matches invisible characters that get into a file when someone pastes from a web page or concatenates files."""


def read_secret_text(file: str | Path, *, allows_latin_1: bool) -> str:
    """Returns the text of a file that holds secrets. Raises ClientError if it is unreadable or not plain text."""
    try:
        data = Path(file).read_bytes()
        text = decode_text(data, "text file")[0] if allows_latin_1 else decode_unicode(data, "text file")
    except OSError as error:
        raise ClientError(f"{file} cannot be read: {error.strerror}") from None
    except ConfigError as error:
        raise ClientError(f"{file} cannot be read: {error}") from None
    if text.startswith("{\\rtf"):
        raise ClientError(f"{file} is rich text (RTF): save it as plain text")
    return text


def read_entries(file: str | Path) -> Iterator[tuple[int, str]]:
    """Yields the lines that are neither empty nor comments, with their numbers. Raises ClientError."""
    text = read_secret_text(file, allows_latin_1=True)
    for number, line in enumerate(_INVISIBLE.sub("", text).splitlines(), 1):
        if line.strip()[:1] not in ("", "#", ";"):
            yield number, line.strip()


def parse_value(text: str) -> str:
    """Parses a value that a user has typed into a file: removes the surrounding quotes and a trailing comment.

    As in a shell, a `#` within a word or in quotes stays. Raises ValueError for unbalanced quotes.
    """
    if quoted := _QUOTED.fullmatch(text.strip()):
        return quoted[1]
    value = _COMMENT.sub("", text).strip()
    if value != value.strip(_QUOTES):
        raise ValueError("a quote is not closed, or there is text outside the quotes")
    return value


def read_urls(file: str | Path) -> list[str]:
    """Reads a file with one URL per line. Raises ClientError if a URL is invalid, or if there is none."""
    from admin.watch.receivers import HttpReceiver  # slow to import

    if re.match("https?:/", str(file)):
        raise ClientError("this option takes a file; a URL goes after the option without -file")
    urls = []
    for number, line in read_entries(file):
        try:
            urls.append(parse_value(line))
            HttpReceiver(urls[-1])
        except ValueError as error:
            raise ClientError(f"line {number} of {file}: {error}") from None
    if not urls:
        raise ClientError(f"{file} has no URL: it is empty, or has only comments")
    return urls


def parse_password(text: str, source: str) -> str:
    """Returns the first line of `text` as a password. `source` names the text's origin in messages.

    Any character can be part of a password, so suspicious characters, such as quotes, only cause a warning.
    """
    from commands.terminal.rows import warn

    password, *others = text.removeprefix("\ufeff").splitlines() or [""]
    if re.search("[\0\ud800-\udfff]", password):
        raise ClientError(f"The password in {source} is not UTF-8 text")
    doubts = {
        "the spaces around it": password != password.strip(),
        "its quotes": _QUOTED.fullmatch(password.strip()),
        "what looks like a comment": _COMMENT.search(password) or password.startswith("# "),
        "an invisible character": not password.strip().isprintable(),
    }
    if found := [doubt for doubt, is_present in doubts.items() if is_present]:
        warn(f"the password in {source} includes {' and '.join(found)}")
    if any(map(str.strip, others)):
        warn(f"{source} has several lines, and only the first is the password")
    return password


def read_password(file: str | Path) -> str:
    """Returns the password in the first line of a file. Raises ClientError if the file cannot be read as text."""
    return parse_password(read_secret_text(file, allows_latin_1=False), str(file))
