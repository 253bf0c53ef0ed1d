"""One kind of change."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from client.errors import ClientError
from gateway.console.request_context import RequestContext

SPREAD_S: Final = 3.0
PAUSE_S: Final = 0.02


class FormAction(NamedTuple):
    path: str
    template: str
    ask: Callable[[RequestContext], Mapping[str, Any]]
    """Returns the values of the page that asks, before anything is changed."""
    do: Callable[[RequestContext], str]
    """Makes the change, and returns the address of the page that shows it. Raises ClientError."""
    done: str
    """A key of `pages.DONE`."""


def no_context(context: RequestContext) -> Mapping[str, Any]:
    return {}


def wait_until(is_shown: Callable[[], object]) -> None:
    """Waits a short time for the brokers to learn of a change from the controller, so that the next page shows it."""
    until_s = time.monotonic() + SPREAD_S
    try:
        while not is_shown() and time.monotonic() < until_s:
            time.sleep(PAUSE_S)
    except ClientError:
        return  # The change is made, even if the visitor may not see it.
