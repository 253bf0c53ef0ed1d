"""Shows a form, and applies its change when the user submits it.

If the change fails, the form is shown again with the error.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from client.errors import ClientError
from gateway.console.pages import Pages, redirect_after_change
from gateway.console.problems import text_of
from gateway.console.request_context import RequestContext
from gateway.http.forms import form_of

SPREAD_S: Final = 3.0
PAUSE_S: Final = 0.02
REFUSED: Final = 400


class FormAction(NamedTuple):
    path: str
    template: str
    ask: Callable[[RequestContext], Mapping[str, Any]]
    """Returns the template values of the form."""
    do: Callable[[RequestContext], str]
    """Applies the change, and returns the URL of the page to show next. Raises ClientError."""
    done: str
    """Selects the success message to show after the change. It is a key of `pages.DONE`."""


def no_context(context: RequestContext) -> Mapping[str, Any]:
    return {}


def wait_until(is_shown: Callable[[], object]) -> None:
    """Waits briefly until `is_shown()` reports that a change has reached the brokers.

    Without this wait, the page that follows a submitted form could still show the old state.
    """
    until_s = time.monotonic() + SPREAD_S
    try:
        while not is_shown() and time.monotonic() < until_s:
            time.sleep(PAUSE_S)
    except ClientError:
        return  # The change was made, even if the user may not see it.


def route_of(change: FormAction, pages: Pages) -> Route:
    def ask(request: Request, filled: Mapping[str, str], problem: str = "") -> Response:
        with RequestContext(request, filled) as context:
            values = change.ask(context)
        status = REFUSED if problem else 200
        return pages.show(request, change.template, status, fields=context.fields, problem=problem, **values)

    def do(request: Request, filled: Mapping[str, str]) -> Response:
        context = RequestContext(request, filled)
        try:
            with context:
                address = change.do(context)
        except ClientError as error:
            return ask(request, filled, text_of(error, context.user_context.user))
        context.user_context.poller.refresh()
        return redirect_after_change(address, change.done)

    async def handle(request: Request) -> Response:
        filled = await form_of(request) if request.method == "POST" else {}
        # The `check` button re-renders the form, which is too large for a URL.
        return await run_in_threadpool(
            do if request.method == "POST" and "check" not in filled else ask, request, filled
        )

    return Route(change.path, handle, methods=["GET", "POST"])
