"""Shows a form, and applies its change when the user submits it.

If the change fails, the form is shown again with the error. A change that has a preview is applied only if the user
confirms that preview (`previews.py`), and a form that is submitted twice is applied once (`submissions.py`).
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from client.errors import ClientError
from gateway.console.changes.previews import CONFIRMATION, Preview, digest_of
from gateway.console.changes.submissions import FORM_ID, Outcome, Submissions
from gateway.console.pages import Pages, redirect_after_change
from gateway.console.problems import text_of
from gateway.console.request_context import RequestContext
from gateway.http.forms import form_of, token_of

SPREAD_S: Final = 3.0
PAUSE_S: Final = 0.02
REFUSED: Final = 400
PROBLEM_CHARS_MAX: Final = 10_000
"""Limits the memory of a remembered failure, whose message may quote a large field."""
OUTDATED: Final = "Nothing was changed, because the page was out of date. Check it again."
_UNTRIED: Final = Outcome()


class FormAction(NamedTuple):
    path: str
    template: str
    ask: Callable[[RequestContext], Mapping[str, Any]]
    """Returns the template values of the form."""
    do: Callable[[RequestContext], str]
    """Applies the change, and returns the URL of the page to show next. Raises ClientError."""
    done: str
    """Selects the success message to show after the change. It is a key of `pages.DONE`."""
    preview: Callable[[RequestContext], Preview | None] = lambda context: None
    """Returns what the change would do with the current fields, or None if there is nothing to confirm.

    The template shows it with the macro `confirm` of `parts.html`. It is called again just before `do`, so it must read
    its state from the cluster, and not from the last poll. Raises ClientError if the change is not possible.
    """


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


def route_of(change: FormAction, pages: Pages, submissions: Submissions) -> Route:
    def ask(request: Request, filled: Mapping[str, str], outcome: Outcome = _UNTRIED) -> Response:
        preview, confirmation, problem = None, "", outcome.problem
        # Reading the cluster again may fail too, which must not hide that the change may have been made.
        with RequestContext(request, filled) as context:
            try:
                values = change.ask(context)
            except ClientError as error:
                if outcome.may_have_changed:
                    raise ClientError(problem) from error
                raise
            try:
                preview = change.preview(context)
            except ClientError as error:
                if not outcome.may_have_changed:
                    problem = text_of(error, context.user_context.user)
        if preview is not None:
            confirmation = preview.make_confirmation(request.scope["path"], context.fields, time.time())
        return pages.show(
            request,
            change.template,
            REFUSED if problem else 200,
            fields=context.fields,
            problem=problem,
            form_id=secrets.token_urlsafe(),
            preview=preview,
            # In `parts.html`, the names `preview` and `problem` are those of macros.
            has_problem=bool(problem),
            preview_plan=preview.plan if preview else "",
            confirmation=confirmation,
            **values,
        )

    def do(request: Request, filled: Mapping[str, str]) -> Outcome:
        context = RequestContext(request, filled)
        try:
            with context:
                preview = change.preview(context)
                if CONFIRMATION in filled:
                    if preview is None or not preview.is_confirmed(request.scope["path"], context.fields, time.time()):
                        return Outcome(problem=OUTDATED)
                elif preview is not None:
                    return Outcome()
                address = change.do(context)
        except ClientError as error:
            problem = text_of(error, context.user_context.user)[:PROBLEM_CHARS_MAX]
            return Outcome(problem=problem, may_have_changed=error.may_have_changed)
        context.user_context.poller.refresh()
        return Outcome(address)

    def submit(request: Request, filled: Mapping[str, str]) -> Response:
        if not filled.get(FORM_ID):
            return ask(request, filled, Outcome(problem=OUTDATED))
        key = digest_of((token_of(request), str(request.url), filled))
        outcome = submissions.run_once(key, lambda: do(request, filled))
        return redirect_after_change(outcome.address, change.done) if outcome.address else ask(request, filled, outcome)

    async def handle(request: Request) -> Response:
        filled = await form_of(request) if request.method == "POST" else {}
        # The `check` button re-renders the form, which is too large for a URL.
        return await run_in_threadpool(
            submit if request.method == "POST" and "check" not in filled else ask, request, filled
        )

    return Route(change.path, handle, methods=["GET", "POST"])
