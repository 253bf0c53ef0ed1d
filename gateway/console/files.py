"""Serves downloads of records.

They are always sent as attachments, because a browser could otherwise render a record's content as a web page.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Generator, Mapping
from functools import partial

from starlette.concurrency import run_in_threadpool
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse

from client.errors import ClientError
from gateway.console.records import download
from gateway.console.records.cursor import parse_cursor
from gateway.console.records.json_paths import parse_columns
from gateway.console.records.reading import check_not_recreated, leaderless_notes
from gateway.console.request_context import RequestContext
from gateway.console.views.records import (
    download_cursor,
    formats_in,
    partition_of,
    record_at,
    search_in,
    start_cursor,
    topic_in,
    undecoded_note,
)
from gateway.http.forms import form_of


async def all_records(request: Request) -> Response:
    """Returns a CSV or JSON Lines download of all records that match the request's query.

    The query parameters are the same as for the console's list of records. The list also passes the cursor of its first
    page as `first`, because a start such as `2h` or "newest" would mean other offsets by now.
    """
    return await run_in_threadpool(_start_download, request, await form_of(request) if request.method == "POST" else {})


def _start_download(request: Request, filled: Mapping[str, str]) -> Response:
    is_csv = request.query_params.get("as") == "csv"
    columns = parse_columns(request.query_params.get("columns", ""))
    write = partial(download.as_csv, columns=list(columns.values())) if is_csv else download.as_json

    def pieces() -> Generator[bytes]:
        with RequestContext(request, filled) as context:
            topic, search = topic_in(context), search_in(context, formats_in(context, has_defaults=False))
            if notes := leaderless_notes(topic.leaderless):
                raise ClientError(f"{notes[0]} The file would be incomplete: choose a partition, or try again later")
            first, is_committed = context.fields["first"], bool(context.fields["committed"])
            cursor = parse_cursor(first) if first else start_cursor(context.client, topic, context.fields)
            if not first:
                cursor = download_cursor(context.client, topic, cursor, search)
            check_not_recreated(topic, cursor)
            notes = yield from download.lines(
                context.client, topic.name, cursor, search, write, is_committed=is_committed
            )
            notes += filter(None, [undecoded_note(context, search)])
            if notes:  # The response ends normally, because browsers discard a file whose connection breaks.
                yield download.incomplete_line(" ".join(notes), is_csv=is_csv)

    rest = pieces()
    first = next(rest, b"")  # An error surfaces now, while it can still be shown as a page.
    return StreamingResponse(
        _stream(download.csv_heading(columns) + first if is_csv else first, rest, is_csv=is_csv),
        media_type="text/csv" if is_csv else "application/jsonl",
        headers=_saved_as(f"{request.path_params['topic']}.{'csv' if is_csv else 'jsonl'}"),
    )


async def _stream(first: bytes, rest: Generator[bytes], *, is_csv: bool) -> AsyncIterator[bytes]:
    """Yields the chunks of a download.

    The download stops when the browser disconnects, even during a search that is finding no records.
    """
    piece: bytes | None = first
    try:
        while piece is not None:
            if piece:
                yield piece
            piece = await run_in_threadpool(next, rest, None)
    except ClientError as error:
        # The exception breaks the connection, but a proxy that speaks HTTP/1.0 hides that from the browser.
        yield download.incomplete_line(str(error), is_csv=is_csv)
        raise
    finally:
        rest.close()


def part_of_record(request: Request) -> Response:
    """Returns a download of a record's key or value, with the bytes unchanged."""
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
    """Returns the Content-Disposition header for a download with the file name `name`.

    The name is derived from a topic name, so it needs no escaping.
    """
    return {"content-disposition": f'attachment; filename="{name}"'}
