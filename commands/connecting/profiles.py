"""Stores profiles. A profile is a file with Kafka client properties. Only the file's owner can read it.

$XDG_CONFIG_HOME/barnabas/profiles/NAME.properties
$XDG_CONFIG_HOME/barnabas/current-profile           the name that `barnabas profile use` has chosen
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from client.errors import ClientError
from client.name_matching import did_you_mean
from common.text_encoding import decode_bytes

NO_PROFILE: Final = "none"
"""The reserved name that selects no profile."""
_NAME: Final = re.compile(r"\w[\w.-]{0,99}", re.ASCII)


def _folder() -> Path:
    base = os.environ.get("XDG_CONFIG_HOME", "")
    # The XDG specification says to ignore a relative path.
    return Path(base if os.path.isabs(base) else os.path.expanduser("~/.config"), "barnabas")


def profile_path(name: str) -> Path:
    """Returns the path of a profile's file. The file need not exist. Raises ClientError for an invalid name."""
    if not _NAME.fullmatch(name) or name == NO_PROFILE:
        raise ClientError(
            f"{name!r} cannot name a profile: use up to 100 letters, digits, dots, hyphens and underscores, "
            f"and not {NO_PROFILE!r}"
        )
    return _folder() / "profiles" / f"{name}.properties"


def find_profile(name: str) -> Path:
    """Returns the file of an existing profile. Raises ClientError."""
    path = profile_path(name)
    if not os.path.exists(path):
        hint = did_you_mean(name, profile_names()) or "; `barnabas profile list` shows all"
        raise ClientError(f"There is no profile {name}{hint}")
    return path


def profile_names() -> list[str]:
    folder = _folder() / "profiles"
    files = folder.glob("*.properties") if os.path.isdir(folder) else ()
    return sorted(file.stem for file in files if _NAME.fullmatch(file.stem) and file.stem != NO_PROFILE)


def current_profile() -> str | None:
    path = _folder() / "current-profile"
    if not os.path.exists(path):  # also if a service user cannot enter the home folder that it has inherited
        return None
    try:
        return decode_bytes(path.read_bytes(), "replace")[0].strip() or None
    except OSError as error:
        raise ClientError(f"{path} cannot be read: {error.strerror}") from None


def set_current_profile(name: str | None) -> None:
    _write_private(_folder() / "current-profile", f"{name or ''}\n")


def write_profile(name: str, properties: Mapping[str, str]) -> None:
    lines = (f"{key}={_escape_value(value)}\n" for key, value in properties.items())
    _write_private(profile_path(name), "".join(lines))


def delete_profile(name: str) -> None:
    path = find_profile(name)
    try:
        path.unlink()
    except OSError as error:
        raise ClientError(f"{path} cannot be deleted: {error.strerror}") from None
    if current_profile() == name:
        set_current_profile(None)


def _escape_value(value: str) -> str:
    return value.replace("\\", "\\\\").replace("\n", "\\n").replace("\r", "\\r")


def _write_private(path: Path, text: str) -> None:
    """Replaces a file atomically. The new file is created with mode 600, so other users can never read it."""
    from tempfile import NamedTemporaryFile

    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with NamedTemporaryFile(dir=path.parent, delete=False) as file:
            try:
                file.write(text.encode(errors="surrogateescape"))
                file.flush()
                os.fsync(file.fileno())
                os.replace(file.name, path)
            finally:
                Path(file.name).unlink(missing_ok=True)
    except OSError as error:
        raise ClientError(f"{path} cannot be written: {error.strerror}") from None
