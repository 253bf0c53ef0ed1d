"""Collects what `barnabas export` leaves out of a cluster file."""

from __future__ import annotations

from common.escaping import escape


class Omissions:
    def __init__(self) -> None:
        self._unread: list[str] = []
        self._others: list[str] = []

    def add(self, what: str, *, is_unread: bool = False) -> None:
        """Notes an omission. `is_unread` means that a cluster file could express it, but it could not be read."""
        (self._unread if is_unread else self._others).append(f"left out: {what}")

    @property
    def is_partial(self) -> bool:
        """Whether the file may lack something that a complete export would have."""
        return bool(self._unread)

    def lines(self) -> list[str]:
        # Sorted, because threads add them, and an unchanged cluster should give the same file.
        return [*sorted(self._unread), *sorted(self._others)]

    def as_comments(self) -> str:
        heading = ["This export is incomplete: parts of the cluster could not be read."] if self.is_partial else []
        # YAML allows neither of these characters, even in a comment.
        lines = (escape(each).replace("\ufffe", "?").replace("\uffff", "?") for each in (*heading, *self.lines()))
        return "".join(f"# {line}\n" for line in lines)
