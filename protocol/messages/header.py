"""Headers in front of every request and response.

Even in request header version 2, the client id has an int16 length. That is because a server must read the client id
before it knows whether it supports the request's version. `protocol.apis` chooses the header version for each request.
"""

from __future__ import annotations

from typing import Annotated, ClassVar

from protocol.schema import Int16, Int32, Message, String, header


class RequestHeader(Message):
    SPEC: ClassVar = header(versions="1-2", flexible="2+")

    request_api_key: Annotated[int, Int16("0+")] = 0
    request_api_version: Annotated[int, Int16("0+")] = 0
    correlation_id: Annotated[int, Int32("0+")] = 0
    client_id: Annotated[str | None, String("1+", nullable="1+", compact=False)] = ""


class ResponseHeader(Message):
    SPEC: ClassVar = header(versions="0-1", flexible="1+")

    correlation_id: Annotated[int, Int32("0+")] = 0
