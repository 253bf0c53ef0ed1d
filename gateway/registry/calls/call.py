"""Request parameters and response formats that all calls share."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from itertools import islice
from typing import Any, Final

from msgspec.structs import replace

from gateway.http.api import ApiError, Request, decode_json
from gateway.registry.state import errors
from gateway.registry.state.drafts import RegisterSchemaRequest
from gateway.registry.state.lookup import LATEST
from gateway.registry.state.records import NUMBER_MAX, Version
from gateway.registry.state.state import State
from gateway.registry.state.subjects import DEFAULT_CONTEXT, context_named, context_of, joined, within
from schemas import InvalidSchemaError
from schemas.protobuf.enum_order import with_zero_first

CONTEXT: Final = "context"
TAKES_NEW_FIELDS: Final = "confluent-accept-unknown-properties"


def take_context(request: Request) -> None:
    """Removes a leading `/contexts/{context}` from the request's path, and stores the context as a path parameter."""
    path = request.path
    if len(path) > 2 and path[0] == "contexts":
        request.names[CONTEXT], request.path = context_named(path[1]), path[2:]


def takes_new_fields(request: Request) -> bool:
    """Whether the client accepts the response fields that newer registries have added, such as `guid`.

    Old clients fail if a response has these fields. Confluent's newer clients announce in a request header that they
    accept the fields. franz-go expects the fields too, and is recognized by its User-Agent.
    """
    return request.header(TAKES_NEW_FIELDS).lower() == "true" or request.header("user-agent").startswith("franz-go")


class Call:
    __slots__ = ("body", "context", "request", "state")

    def __init__(self, request: Request, body: bytes, state: State) -> None:
        self.request = request
        self.body = body
        self.state = state
        self.context = request.names.get(CONTEXT, DEFAULT_CONTEXT)
        """The schema context from the path's `/contexts/{context}` prefix, or else the default context."""

    @property
    def scope(self) -> str:
        """The subject or schema context that the request's path names.

        A subject alias is returned as it is, unresolved.
        """
        named = self.request.names.get("subject")
        return joined(self.context) if named is None else within(self.context, named)

    @property
    def subject(self) -> str:
        return self.state.behind_alias(self.scope)

    @property
    def number(self) -> int:
        text = self.request.names["version"].strip()
        if text.lower() in ("latest", "-1"):
            return LATEST
        if (number := _parse_int(text)) is None or number == 0:
            raise ApiError(
                errors.INVALID_VERSION,
                f"The specified version '{text}' is not a valid version id. "
                'Allowed values are between [1, 2^31-1] and the string "latest"',
            )
        return number

    @property
    def id(self) -> int:
        text = self.request.names["id"]
        if (id := _parse_int(text)) is not None:
            return id
        raise errors.no_schema(text) if _parse_int(text.removeprefix("-")) else ApiError(404, "HTTP 404 Not Found")

    @property
    def with_deleted(self) -> bool:
        return self.request.flag("deleted")

    @property
    def normalizes(self) -> bool:
        return self.request.flag("normalize")

    @property
    def takes_new_fields(self) -> bool:
        return takes_new_fields(self.request)

    def schema_request(self) -> RegisterSchemaRequest:
        return decode_json(self.body, RegisterSchemaRequest)

    def page[T](self, items: Iterable[T], usual_limit: int | None = None) -> list[T]:
        offset, limit = self.request.number("offset", 0), self.request.number("limit", -1)
        if not 0 <= offset <= NUMBER_MAX:
            raise ApiError(400, f"offset={offset} must be from 0 to {NUMBER_MAX}")
        return list(islice(islice(items, offset, None), min(limit, NUMBER_MAX) if limit > 0 else usual_limit))

    def text_of(self, version: Version) -> str:
        format = self.request.text("format")
        try:
            parser = self.state.parser
            text = parser.compute(partial(parser.schema(version).formatted, format)) if format else version.schema
        except InvalidSchemaError as error:
            raise errors.invalid_schema(str(error)) from None
        return text if self.request.flag("asStored") else with_zero_first(text)

    def content_of(self, version: Version) -> dict[str, Any]:
        """Returns the schema text, type, references, metadata and rules of `version`, as fields for a response.

        The subject and the version number are not included.
        """
        fields: dict[str, Any] = {}
        if self.takes_new_fields:
            fields = {"guid": version.guid(), "schemaType": version.language}
        elif version.schema_type is not None:
            fields = {"schemaType": version.schema_type}
        if version.references is not None:
            context = context_of(version.subject)
            qualified = (replace(each, subject=within(context, each.subject)) for each in version.references)
            is_qualified = self.request.text("referenceFormat") == "qualified"
            fields["references"] = list(qualified) if is_qualified else version.references
        if version.metadata is not None:
            fields["metadata"] = version.metadata
        if version.rule_set is not None:
            fields["ruleSet"] = version.rule_set
        fields["schema"] = self.text_of(version)
        return fields

    def whole(self, version: Version) -> dict[str, Any]:
        fields = {"subject": version.subject, "version": version.version, "id": version.id, **self.content_of(version)}
        return {**fields, "deleted": version.deleted} if self.takes_new_fields else fields


def _parse_int(text: str) -> int | None:
    is_number = text.isascii() and text.isdigit() and len(text) <= len(str(NUMBER_MAX))
    return int(text) if is_number and int(text) <= NUMBER_MAX else None
