"""Which folder a path outside ASCII means: the one that is written, or the one that Apache Kafka has made of it.

Kafka reads a file as ISO-8859-1: of `Málaga`, saved as UTF-8, it makes the folder `MÃ¡laga`. With the same file its
data has to be found there. Where both folders exist, the one that holds more wins; where they are alike, or neither
exists, the one that is written. So data that lies under the written name goes on being used.
"""

from __future__ import annotations

import os.path
from pathlib import Path

from config.definition import ConfigError, Type, as_list
from config.keys import BROKER_KEYS

PATH_KEYS = ("log.dirs", "log.dir", "metadata.log.dir", "cordoned.log.dirs")

_META_PROPERTIES = "meta.properties"
_QUOTES = {'"': '"', "'": "'", "“": "”", "„": "“”", "”": "”", "‘": "’", "’": "’", "«": "»"}


def choose_folders(key: str, written: str, as_latin_1: str | None) -> tuple[str, list[str]]:
    """Returns the value of one of PATH_KEYS with the folders that are to be used, and what there is to say about it.

    Raises ConfigError for a folder whose name would begin and end with a quote, if there is none."""
    try:
        folders = _split(key, written)
        by_kafka = folders if as_latin_1 is None else _split(key, as_latin_1)
    except ConfigError:
        return written, []  # Whoever reads the value tells what is wrong with it.
    if len(folders) != len(by_kafka):
        return written, []
    notices: list[str] = []
    for number, (ours, theirs) in enumerate(zip(folders, by_kafka, strict=True)):
        if ours != theirs:
            is_theirs = _content(theirs) > _content(ours)
            folders[number] = theirs if is_theirs else ours
            notices.append(_describe(ours, theirs, is_theirs=is_theirs))
        if is_quoted(folders[number]) and not os.path.exists(folders[number]):
            raise ConfigError(f"{key} = {written}: the quotes would be part of the folder's name; leave them out")
    return ",".join(folders) if notices else written, notices


def is_quoted(text: str) -> bool:
    text = text.strip()
    return len(text) > 1 and text[-1] in _QUOTES.get(text[0], "")


def escape_path(text: str) -> str:
    """Returns a text as it can stand in a properties file, so that everyone reads it alike."""
    units = text.encode("utf-16-be", "surrogatepass")
    codes = (units[at] << 8 | units[at + 1] for at in range(0, len(units), 2))
    return "".join(chr(code) if 0x20 <= code < 0x7F and code != 0x5C else f"\\u{code:04x}" for code in codes)


def _split(key: str, text: str) -> list[str]:
    definition = BROKER_KEYS[key]
    return list(as_list(definition.parse(text))) if definition.type is Type.LIST else [text.strip()]


def _content(folder: str) -> tuple[bool, ...]:
    """Returns what a folder holds. It compares greater where there is more: data of a node, anything, nothing, no
    folder."""
    path = Path(folder)
    try:
        names = {entry.name for entry in path.iterdir()} if path.is_dir() else None
        has_data = any(path.glob(_META_PROPERTIES)) or any(path.glob(f"node*/{_META_PROPERTIES}"))
    except OSError:
        return True, False, False  # It is there, and whoever opens it tells what is wrong with it.
    return names is not None, bool(names), has_data


def _describe(written: str, by_kafka: str, *, is_theirs: bool) -> str:
    used, other = (by_kafka, written) if is_theirs else (written, by_kafka)
    _, _, has_data = _content(other)
    return (
        f"{used} is used, and not {other}{', which holds data of a node, too' if has_data else ''}: Apache Kafka reads "
        f"the file as ISO-8859-1, and takes {written} for {by_kafka}; to have everyone read the same, write "
        f"{escape_path(used)}"
    )
