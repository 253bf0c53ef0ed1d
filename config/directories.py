"""Decides which directory is meant by a configured path that has non-ASCII characters.

Suppose server.properties is saved as UTF-8, and names the directory `Málaga`. Apache Kafka reads the file as
ISO-8859-1, and so puts its data in `MÃ¡laga`. A Barnabas node that starts from the same file must find that data. So it
compares the two directories (`_content`), and uses `MÃ¡laga` only if that one has more content. Otherwise it uses
`Málaga`.

A path that is not valid UTF-8 can have two directories as well. Releases before 0.6.0 replaced its invalid bytes with
U+FFFD, and may have put the data under that name. The same comparison decides between the two.
"""

from __future__ import annotations

import os.path
import re
from pathlib import Path

from common.paths import is_directory
from config.definition import ConfigError, Type, as_list
from config.keys import BROKER_KEYS

PATH_KEYS = ("log.dirs", "log.dir", "metadata.log.dir", "cordoned.log.dirs")

_FILE_KEY = re.compile(r".*\.(location|file)|(gateway\..*|java\.security\.auth\.login)\.config")
_SURROGATE = re.compile("[\ud800-\udfff]")
_OTHER_THAN_BYTE = re.compile("[\ud800-\udc7f\udd00-\udfff]")
_META_PROPERTIES = "meta.properties"
_QUOTES = {'"': '"', "'": "'", "“": "”", "„": "“”", "”": "”", "‘": "’", "’": "’", "«": "»"}


def choose_folders(key: str, written: str, as_latin_1: str | None) -> tuple[str, list[str]]:
    """Decides which directories a setting such as log.dirs refers to, if its paths have non-ASCII characters.

    `written` is the value as the user meant it, and `as_latin_1` is the value as Apache Kafka would misread it. Where
    the two spellings of a path differ, the directory with more content is chosen. Returns the setting's value with the
    chosen paths, and a list of notices for the caller to log.

    Raises ConfigError for a path in quotes, unless a directory with that literal name exists.
    """
    try:
        folders = _split(key, written)
        by_kafka = folders if as_latin_1 is None else _split(key, as_latin_1)
    except ConfigError:
        return written, []  # The error is reported when the value is parsed.
    if len(folders) != len(by_kafka):
        return written, []
    notices: list[str] = []
    for number, (ours, theirs) in enumerate(zip(folders, by_kafka, strict=True)):
        if ours != theirs:
            is_theirs = _content(theirs) > _content(ours)
            folders[number] = theirs if is_theirs else ours
            notices.append(_describe(ours, theirs, is_theirs=is_theirs))
        if (former := replace_surrogates(ours)) != ours and _content(former) > _content(folders[number]):
            folders[number] = former
            notices.append(f"{former} is used, and not {ours}, because an earlier release has put the data there")
        if is_quoted(folders[number]) and not os.path.exists(folders[number]):
            raise ConfigError(f"{key} = {written}: the quotes would be part of the directory name; leave them out")
    return ",".join(folders) if notices else written, notices


def replace_surrogates(text: str) -> str:
    return _SURROGATE.sub("\ufffd", text)


def keep_path_bytes(key: str, value: str) -> str:
    """Replaces the lone surrogates in a setting's value with U+FFFD, except those that stand for the bytes of a path.

    If a file name is not valid UTF-8, Python represents its invalid bytes as the surrogates U+DC80 to U+DCFF. These are
    kept if the setting `key` is a path, so that the value still names the same file.
    """
    is_path = key in PATH_KEYS or _FILE_KEY.fullmatch(key)
    return (_OTHER_THAN_BYTE if is_path else _SURROGATE).sub("\ufffd", value)


def is_quoted(text: str) -> bool:
    text = text.strip()
    return len(text) > 1 and text[-1] in _QUOTES.get(text[0], "")


def escape_path(text: str) -> str:
    """Escapes a text for a properties file, so that the text is parsed the same whichever encoding the reader
    assumes.
    """
    units = text.encode("utf-16-be", "surrogatepass")
    codes = (units[at] << 8 | units[at + 1] for at in range(0, len(units), 2))
    return "".join(chr(code) if 0x20 <= code < 0x7F and code != 0x5C else f"\\u{code:04x}" for code in codes)


def _split(key: str, text: str) -> list[str]:
    definition = BROKER_KEYS[key]
    return list(as_list(definition.parse(text))) if definition.type is Type.LIST else [text.strip()]


def _content(folder: str) -> tuple[bool, ...]:
    """Returns a sort key that ranks a directory by its content.

    From highest to lowest: a directory with a node's data, one with any other file, an empty one, and one that does not
    exist.
    """
    path = Path(folder)
    try:
        names = {entry.name for entry in path.iterdir()} if is_directory(path) else None
        has_data = any(path.glob(_META_PROPERTIES)) or any(path.glob(f"node*/{_META_PROPERTIES}"))
    except OSError:
        return True, False, False  # It exists, and the error is reported when it is opened.
    return names is not None, bool(names), has_data


def _describe(written: str, by_kafka: str, *, is_theirs: bool) -> str:
    used, other = (by_kafka, written) if is_theirs else (written, by_kafka)
    _, _, has_data = _content(other)
    return (
        f"{used} is used, and not {other}{', which also holds node data' if has_data else ''}: Apache Kafka reads "
        f"the file as ISO-8859-1, and sees {written} as {by_kafka}; to remove the ambiguity, write "
        f"{escape_path(used)}"
    )
