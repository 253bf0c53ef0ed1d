"""Serves changes: the page that asks, the form that comes back, and the page again where the change is refused."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from client.errors import ClientError
from gateway.console.changes.change import FormAction
from gateway.console.pages import Pages, redirect_after_change
from gateway.console.problems import text_of
from gateway.console.request_context import RequestContext
from gateway.http.forms import form_of

REFUSED: Final = 400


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
        # The button `check` shows the page again, with a form that is too large for an address.
        return await run_in_threadpool(
            do if request.method == "POST" and "check" not in filled else ask, request, filled
        )

    return Route(change.path, handle, methods=["GET", "POST"])
