"""Downloads. They are always attachments, because a browser could render a record as a page."""

from __future__ import annotations

from collections.abc import AsyncIterator, Generator

from starlette.concurrency import run_in_threadpool
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse

from gateway.console.records import download
from gateway.console.request_context import RequestContext
from gateway.console.views.records import all_of, partition_of, record_at, search_in


def all_records(request: Request) -> Response:
    """Returns all records that the records page with this query would list."""
    is_csv = request.query_params.get("as") == "csv"

    def pieces() -> Generator[bytes, None, None]:
        with RequestContext(request) as context:
            name, search = context.topic.name, search_in(context)
            write = download.as_csv if is_csv else download.as_json
            yield from download.lines(context.client, name, all_of(context), search, write)

    rest = pieces()
    first = next(rest, b"")  # An error surfaces now, while it can still be shown as a page.
    return StreamingResponse(
        _stream(download.HEADING + first if is_csv else first, rest),
        media_type="text/csv" if is_csv else "application/jsonl",
        headers=_saved_as(f"{request.path_params['topic']}.{'csv' if is_csv else 'jsonl'}"),
    )


async def _stream(first: bytes, rest: Generator[bytes, None, None]) -> AsyncIterator[bytes]:
    """Stops reading as soon as the browser disconnects, even while a search finds nothing."""
    piece: bytes | None = first
    try:
        while piece is not None:
            if piece:
                yield piece
            piece = await run_in_threadpool(next, rest, None)
    finally:
        rest.close()


def part_of_record(request: Request) -> Response:
    """Returns the bytes of a key or a value as they are."""
    part, offset = request.path_params["part"], request.path_params["offset"]
    if part not in ("key", "value"):
        raise HTTPException(404)
    with RequestContext(request) as context:
        where = partition_of(context)
        found = record_at(context.client, where, offset)
    data = found.key if part == "key" else found.value
    return Response(
        data or b"", media_type="application/octet-stream", headers=_saved_as(f"{where}-{offset}-{part}.bin")
    )


def _saved_as(name: str) -> dict[str, str]:
    """The name comes from a topic name, which needs no escaping in a header."""
    return {"content-disposition": f'attachment; filename="{name}"'}
