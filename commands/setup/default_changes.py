"""Lists the changes to the defaults of generated configuration files since release 0.4.0.

The module also decides which of these changes to apply to an existing file. The functions do no I/O.

An upgrade should give an existing file the new defaults, but keep the user's edits. Each row of `DEFAULT_CHANGES` names
a key and its old default; `node_settings.py` and `units.py` have the new default. If the file still has the old
default, the key is updated. If the file has neither default, the user has edited the key, and it is kept.

The user may also set a key back to its old default after the upgrade. The next upgrade must not change that key again.
So a file's header records how many rows have been processed for the file, and those rows are skipped from then on. This
number is called the file's *revision*.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from commands.connecting.target import GENERATED_HEADER
from common.version import __version__

_HEADER: Final = re.compile(rf"^{GENERATED_HEADER}(?: \S+ \(revision (\d{{1,9}})\))?", re.MULTILINE)


class DefaultChange(NamedTuple):
    file: str
    key: str
    """The name of the setting. In a systemd unit, it has the form `Section.Name`."""
    reason: str
    """The reason for the new default. The user sees it in the list of planned changes."""
    old: str | re.Pattern[str] | None = None
    """The former default value. It is a regular expression if the default differed between hosts, and None if earlier
    releases did not write the key.
    """
    is_for_new_files_only: bool = False
    """Whether existing files keep the old default, because the change could break an installation that works."""

    def is_old_default(self, value: str | None) -> bool:
        if isinstance(self.old, re.Pattern):
            return value is not None and self.old.fullmatch(value) is not None
        return value == self.old


DEFAULT_CHANGES: Final[list[DefaultChange]] = [
    DefaultChange("server.properties", "barnabas.sasl.revocation.enable", "a revoked password closes its connections"),
    DefaultChange(
        "server.properties", "errors.deadletterqueue.topic.name.prefix", "applications can have dead letters"
    ),
    DefaultChange("server.properties", "gateway.rest.https.enable", "a REST proxy that you add serves HTTPS"),
    DefaultChange("server.properties", "metrics.allowed.hosts", "hardening", is_for_new_files_only=True),
    DefaultChange("barnabas.service", "Service.NoNewPrivileges", "hardening", is_for_new_files_only=True),
    DefaultChange("barnabas.service", "Service.PrivateDevices", "hardening", is_for_new_files_only=True),
    DefaultChange("barnabas.service", "Service.ProtectSystem", "hardening", is_for_new_files_only=True),
    DefaultChange("barnabas.service", "Service.CapabilityBoundingSet", "hardening", is_for_new_files_only=True),
    DefaultChange("server.properties", "barnabas.topic.min.replicas", "applications get three replicas"),
]
"""All changes to generated defaults, oldest first. Only append to this list, because each generated file's header
records how many of these changes were already processed for that file.
"""


class Upgrade(NamedTuple):
    """The plan for upgrading one generated file. It groups the settings from `DEFAULT_CHANGES` by what the upgrade does
    with them."""

    due: dict[str, DefaultChange]
    """The settings that still have their former default value. The upgrade sets them to the current default."""
    edited: dict[str, DefaultChange]
    """The user-edited settings whose default has changed. The upgrade keeps the user's values."""
    excluded: set[str]
    """The settings whose new default applies only to new files.

    If the existing file lacks such a setting, no command adds it.
    """


def plan_upgrade(file: str, revision: int, present: Mapping[str, str]) -> Upgrade:
    upgrade = Upgrade({}, {}, set())
    for number, change in enumerate(DEFAULT_CHANGES, 1):
        if change.file != file:
            continue
        is_old = change.is_old_default(present.get(change.key))
        if change.is_for_new_files_only:
            if is_old:
                upgrade.excluded.add(change.key)
        elif number > revision and change.key not in (*upgrade.due, *upgrade.edited, *upgrade.excluded):
            # The key's first unseen row has the default that this file was written with.
            (upgrade.due if is_old else upgrade.edited)[change.key] = change
    return upgrade


def format_header() -> str:
    return f"{GENERATED_HEADER} {__version__} (revision {len(DEFAULT_CHANGES)})"


def has_header(text: str) -> bool:
    return _HEADER.search(text) is not None


def read_revision(text: str) -> int:
    """Returns the revision in a generated file's header: the number of `DEFAULT_CHANGES` rows already processed for the
    file.

    Returns 0 if the header has no revision, as in the files of release 0.4.0.
    """
    found = _HEADER.search(text)
    return int(found[1] or 0) if found else 0


def read_header(text: str) -> str:
    """Returns the header of a generated file. If there is none, returns the header that release 0.4.0 wrote."""
    found = _HEADER.search(text)
    return found[0] if found else GENERATED_HEADER


def update_header(text: str) -> str:
    """Returns a generated file's text with its header comment replaced by this release's header.

    The header counts the rows of `DEFAULT_CHANGES` that have been processed for the file. This count must never
    decrease, or the next upgrade would apply some rows a second time. So if a newer release has written a higher count,
    the text is returned unchanged.
    """
    return text if read_revision(text) > len(DEFAULT_CHANGES) else set_header(text, format_header())


def set_header(text: str, header: str) -> str:
    if has_header(text):
        return _HEADER.sub(header, text, count=1)
    # As the first line, it would make the commands use an admin.properties that they have ignored so far.
    line_end = "\r\n" if "\r\n" in text else "\n"
    return f"{line_end}{header}. Keep this line.{line_end}{text}"
