"""The changes to generated defaults since 0.4.0, and how a file of an older release gets them.

The builders (`node_settings.py`, `units.py`) give today's defaults. A row of `DEFAULT_CHANGES` says what earlier
releases wrote instead, so a key that has any other value is the user's edit. A file's header has its revision: the
number of rows that it has seen. Each row therefore applies once, and a user can undo it for good. Pure.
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
    """In a unit, `Section.Name`."""
    reason: str
    """The plan shows it."""
    old: str | re.Pattern[str] | None = None
    """The former default; a pattern if it differed between hosts; None if the key was not written."""
    is_for_new_files_only: bool = False
    """Whether the change could break an installation that works."""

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
"""Add rows only at the end, and remove none."""


class Upgrade(NamedTuple):
    """The keys of one file that rows are about."""

    due: dict[str, DefaultChange]
    """These have a former default, and get today's."""
    edited: dict[str, DefaultChange]
    """These have a new default, and keep the user's value."""
    excluded: set[str]
    """These keep a former default. If they are absent, not even a new address or folder adds them."""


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
    """The headers of 0.4.0 have no revision."""
    found = _HEADER.search(text)
    return int(found[1] or 0) if found else 0


def read_header(text: str) -> str:
    """A file without one counts as a file of 0.4.0."""
    found = _HEADER.search(text)
    return found[0] if found else GENERATED_HEADER


def update_header(text: str) -> str:
    """A newer release's header stays, or that release would apply its rows a second time."""
    return text if read_revision(text) > len(DEFAULT_CHANGES) else set_header(text, format_header())


def set_header(text: str, header: str) -> str:
    if has_header(text):
        return _HEADER.sub(header, text, count=1)
    # As the first line, it would make the commands use an admin.properties that they have ignored so far.
    line_end = "\r\n" if "\r\n" in text else "\n"
    return f"{line_end}{header}. Keep this line.{line_end}{text}"
