"""Writes the table of statuses in protocol/extensions/README.md. The rest of that page is written by hand."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Final

from protocol.extensions.node_status import REMOTE_CALLS, STATUSES, Status

DOCUMENT: Final = Path(__file__).parents[2] / "protocol/extensions/README.md"
_HEADER: Final = (
    "| key | contents | returned | permissions on the cluster | above 32 KiB, it |\n|---|---|---|---|---|\n"
)


def extensions_document() -> str:
    """The table ends the page."""
    written_by_hand, header, _ = DOCUMENT.read_text(encoding="utf-8").partition(_HEADER)
    return written_by_hand + header + "".join(map(_row, (*STATUSES, *REMOTE_CALLS)))


def _row(status: Status[Any]) -> str:
    access = status.access.value
    if status.details is not None:
        access += f"; for {status.details.description}, {status.details.access.value}"
    key = f"`{status.key}{'*' * status.is_prefix}`"
    purpose = status.purpose.replace("](../", "](../../docs/")  # Its links are relative to a page of the manual.
    return f"| {key} | {purpose} | {status.selection.value} | {access} | {status.overflow.value} |\n"


if __name__ == "__main__":
    DOCUMENT.write_text(extensions_document(), encoding="utf-8")
