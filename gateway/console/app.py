"""Puts the addresses of the console together. Each view has one that can be sent to a colleague."""

from __future__ import annotations

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route
from starlette.types import ASGIApp

from client.errors import ClientError
from gateway.console import files
from gateway.console.changes.handling import route_of
from gateway.console.changes.table import CHANGES
from gateway.console.pages import Pages, static_file
from gateway.console.request_context import RequestContext
from gateway.console.user_context import ConsoleConfig
from gateway.console.views.table import VIEWS, View


def app_of(setup: ConsoleConfig, pages: Pages) -> ASGIApp:
    """Returns the pages for requests that have their site. They are made in threads, because they ask the cluster."""
    # Where nothing may be changed, there are no pages for it either.
    changes = () if setup.is_read_only else CHANGES
    return Starlette(
        routes=[
            *(_route_of(view, pages) for view in VIEWS),
            *(route_of(change, pages) for change in changes),
            Route("/topics/{topic}/download", files.all_records),
            Route("/topics/{topic}/records/{partition:int}/{offset:int}/{part}", files.part_of_record),
            Route("/static/{name}", static_file),
        ],
        exception_handlers={ClientError: pages.failure, HTTPException: pages.failure},
    )


def _route_of(view: View, pages: Pages) -> Route:
    def show(request: Request) -> Response:
        with RequestContext(request) as context:
            values = view.get_context(context)
        return pages.show(request, view.template, **values)

    return Route(view.path, show)
