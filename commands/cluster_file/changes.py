"""The differences between a cluster file and a cluster, and the steps that remove them."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from client.errors import ClientError, LoginRefusedError, RefusedError, UnreachableError, with_remedy
from client.schemas.errors import RegistryRefusedError, RegistryUnavailableError
from protocol.errors import ErrorCode

UNDOES_DELETION: Final = "undoes a deletion"


class Change(NamedTuple):
    kind: str
    name: str
    action: str
    """`create`, or the name of what changes."""
    old: str | None = None
    new: str | None = None
    risk: str | None = None
    """Why it needs a confirmation."""

    def __str__(self) -> str:
        values = f"{f' from {self.old}' if self.old else ''}{f' to {self.new}' if self.new is not None else ''}"
        what = f"create{f' ({self.new})' if self.new else ''}" if self.action == "create" else self.action + values
        return f"{f'{self.kind} {self.name}'.rstrip()}: {what}"


@dataclass
class Plan:
    withholds: bool = False
    """Whether changes that need a confirmation are left out."""
    existed: frozenset[str] = frozenset()
    """The digests of the entries that the cluster has had before (`history.py`)."""
    missing: set[str] = field(default_factory=set)
    """The digests of those that it lacks now."""
    changes: list[Change] = field(default_factory=list)
    withheld: list[Change] = field(default_factory=list)
    steps: list[Callable[[], object]] = field(default_factory=list)
    """In an order that is safe to interrupt."""
    warnings: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    """What the file declares, but this cluster has no use for. So one file serves a laptop and production."""
    undeclared: list[str] = field(default_factory=list)
    """What the cluster has beyond the file, about things that the file names."""
    problems: list[str] = field(default_factory=list)
    """What cannot be done. No step may run if there are any."""
    lacks_brokers: bool = False
    """Whether more brokers would solve a problem."""

    def add(self, change: Change) -> bool:
        """Returns whether the change is to be made."""
        is_withheld = self.withholds and change.risk is not None
        (self.withheld if is_withheld else self.changes).append(change)
        return not is_withheld

    def add_missing(self, digest: str, change: Change) -> bool:
        """Like `add`, for a change that creates a user, an ACL or a schema."""
        self.missing.add(digest)
        return self.add(change._replace(risk=UNDOES_DELETION) if digest in self.existed else change)

    @contextmanager
    def checking(self, place: str, subject: str) -> Iterator[None]:
        """Records a refusal as a problem, so that one run reports them all."""
        try:
            yield
        except ClientError as error:
            if is_temporary(error) or isinstance(error, LoginRefusedError):
                raise
            self.problems.append(f"{place}: {subject}: {with_remedy(error)}")


def is_temporary(error: ClientError) -> bool:
    if isinstance(error, RefusedError):
        return error.code in (ErrorCode.REQUEST_TIMED_OUT, ErrorCode.THROTTLING_QUOTA_EXCEEDED)
    if isinstance(error, RegistryRefusedError):
        return error.status >= 500
    return isinstance(error, UnreachableError | RegistryUnavailableError)
