"""The differences between a cluster file and a cluster, and the steps that make the cluster match the file."""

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
    """What the change does: `create`, `protect`, or the name of the setting or property that gets a new value."""
    old: str | None = None
    new: str | None = None
    risk: str | None = None
    """The reason why the change needs confirmation, or None if it is harmless."""

    def __str__(self) -> str:
        values = f"{f' from {self.old}' if self.old else ''}{f' to {self.new}' if self.new is not None else ''}"
        what = f"create{f' ({self.new})' if self.new else ''}" if self.action == "create" else self.action + values
        return f"{f'{self.kind} {self.name}'.rstrip()}: {what}"


@dataclass
class Plan:
    withholds: bool = False
    """Whether to postpone changes that need confirmation.

    If True, such a change is listed in `withheld` and nothing is added to `steps` for it.
    """
    existed: frozenset[str] = frozenset()
    """The digests (hashes) of the declared users, ACLs and schemas that have existed in the cluster at some time.

    If such a user, ACL or schema is missing now, somebody has deleted it. See `history.py`.
    """
    missing: set[str] = field(default_factory=set)
    """The digests (hashes) of the users, ACLs and schemas that are declared in the file but missing from the
    cluster."""
    changes: list[Change] = field(default_factory=list)
    withheld: list[Change] = field(default_factory=list)
    steps: list[Callable[[], object]] = field(default_factory=list)
    """The functions that make the changes. They are ordered so that it is safe to stop after any of them."""
    last_steps: list[Callable[[], object]] = field(default_factory=list)
    """The functions that run once the cluster shows the results of `steps`."""
    waiting: list[str] = field(default_factory=list)
    """Messages about changes that a node postpones, because the cluster is not ready for them."""
    warnings: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    """Messages about declarations that do not apply to this cluster, such as ACLs where nobody logs in. Skipping these
    declarations lets one cluster file serve both a laptop and production.
    """
    undeclared: list[str] = field(default_factory=list)
    """Messages about things that exist in the cluster but are not declared in the cluster file. An example is an extra
    ACL of a declared user.
    """
    problems: list[str] = field(default_factory=list)
    """Messages about declarations that cannot be applied. If this list is not empty, no step may run."""
    lacks_brokers: bool = False
    """Whether one of the plan's `problems` is that the cluster has too few brokers for a topic's replicas."""

    def add(self, change: Change) -> bool:
        """Records a change in the plan. Returns False if the change is withheld because it needs confirmation."""
        is_withheld = self.withholds and change.risk is not None
        (self.withheld if is_withheld else self.changes).append(change)
        return not is_withheld

    def add_missing(self, digest: str, change: Change) -> bool:
        """Plans to create a user, ACL or schema that is missing from the cluster. Returns False if the change is
        withheld.

        `digest` is the hash of the declaration in the cluster file. If the digest is in `self.existed`, somebody has
        deleted the user, ACL or schema from the cluster. The change would undo that deletion, so it needs confirmation.
        """
        self.missing.add(digest)
        return self.add(change._replace(risk=UNDOES_DELETION) if digest in self.existed else change)

    @contextmanager
    def checking(self, place: str, subject: str) -> Iterator[None]:
        """Catches a ClientError from the `with` block and adds it to `problems`, so that one run can report every
        problem.

        Temporary errors and failed logins are not caught.
        """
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
