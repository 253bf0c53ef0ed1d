"""Applies one operation to several resources, and continues after a failure."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager

from client.client import Client
from client.errors import ClientError, RefusedError, with_remedy
from common.escaping import escape_lines
from common.exits import FAILED, OK


class Attempts:
    """Runs operations that may fail independently, and prints their errors.

    `code` is the command's exit code: FAILED if any attempt failed.
    """

    def __init__(self) -> None:
        self.code = OK

    @contextmanager
    def attempt(self, what: str) -> Iterator[None]:
        """Runs one operation. If the cluster rejects it, prints the error, prefixed by `what`, to standard error."""
        try:
            yield
        except RefusedError as error:
            self.fail(what, error)

    def run_each[K, T](
        self, client: Client, operation: Callable[[K], list[T]], items: Iterable[K], name_of: Callable[[K], str] = str
    ) -> list[T]:
        """Runs the operation for all items concurrently, and returns the combined results of those that succeed."""

        def run(item: K) -> list[T]:
            with self.attempt(name_of(item)):
                return operation(item)
            return []

        return [each for results in client.map(run, items) for each in results]

    def fail(self, what: str, error: ClientError) -> None:
        self.code = FAILED
        sys.stdout.flush()
        print(f"barnabas: {escape_lines(f'{what}: {with_remedy(error)}')}", file=sys.stderr)
