"""Applies one operation to several resources, and continues after a failure."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from itertools import chain

from client.client import Client
from client.errors import NOT_TRIED, ClientError, RefusedError, UnreachableError, with_remedy
from common.escaping import escape_lines
from common.exits import FAILED, OK
from common.listing import some_of


class Attempts:
    """Runs operations that may fail independently, and prints their errors.

    `code` is the command's exit code: FAILED if any attempt failed.
    """

    def __init__(self) -> None:
        self.code = OK
        self._has_timed_out = False

    @contextmanager
    def attempt(self, what: str) -> Iterator[None]:
        """Runs one operation. If the cluster rejects it, or it may have taken effect despite an error, prints the
        error, prefixed by `what`, to standard error.
        """
        try:
            yield
        except ClientError as error:
            if not (isinstance(error, RefusedError) or error.may_have_changed):
                raise
            self._has_timed_out |= error.is_outcome_unknown
            self.fail(what, error)

    def run_each[K, T](
        self, client: Client, operation: Callable[[K], list[T]], items: Iterable[K], name_of: Callable[[K], str] = str
    ) -> list[T]:
        """Runs the operation for all items concurrently, and returns the combined results of those that succeed.

        No further operation begins after a timeout. Raises UnreachableError only if there is nothing else to report.
        """
        unreachable: dict[str, UnreachableError] = {}
        skipped: list[str] = []

        def run(item: K) -> list[T]:
            name = name_of(item)
            if unreachable or self._has_timed_out:
                skipped.append(name)
                return []
            try:
                with self.attempt(name):
                    return operation(item)
            except UnreachableError as error:
                unreachable[name] = error
            return []

        results = list(chain.from_iterable(client.map(run, items)))
        for name, error in unreachable.items():
            if not results and self.code == OK:
                raise error
            self.fail(name, error)
        if skipped:
            self.fail(some_of(skipped), ClientError(NOT_TRIED))
        return results

    def fail(self, what: str, error: ClientError) -> None:
        self.code = FAILED
        sys.stdout.flush()
        print(f"barnabas: {escape_lines(f'{what}: {with_remedy(error)}')}", file=sys.stderr)
