"""A registry without a cluster: its calls, its state, and a list for its topic."""

from __future__ import annotations

import json
from functools import partial
from typing import Any

from gateway.http.api import Api, Request, Routes
from gateway.registry.calls.call import Call, take_context
from gateway.registry.calls.media import check_media, content_type
from gateway.registry.calls.table import TABLE, ExecutionMode, Route
from gateway.registry.state.records import Config, TopicRecord
from gateway.registry.state.state import State
from tests.support.asgi import ask

NEW_CLIENT = {"confluent-accept-unknown-properties": "true"}


class InMemory:
    def __init__(self, records: list[TopicRecord] | None = None) -> None:
        self.state = State(Config(compatibility_level="BACKWARD"))
        self.records: list[TopicRecord] = []
        self._routes = Routes((row.method, row.pattern, partial(self._answer, row)) for row in TABLE)
        self.api = Api(self._route, content_type)
        self.append(*(records or ()))

    def append(self, *records: TopicRecord) -> list[str | None]:
        self.records += records
        return [self.state.apply(*each) for each in records]

    def write(self, key: dict[str, Any], value: dict[str, Any] | bytes | None) -> str | None:
        """Appends a record of another registry. Returns the reason if it does not count."""
        data = json.dumps(value).encode() if isinstance(value, dict) else value
        return self.append(TopicRecord(json.dumps(key, separators=(",", ":")).encode(), data))[0]

    def compacted(self) -> InMemory:
        """Returns a registry that starts after the cleaner has left the last record of each key, and no tombstone."""
        last = {each.key: place for place, each in enumerate(self.records)}
        return InMemory(
            [self.records[place] for place in sorted(last.values()) if self.records[place].value is not None]
        )

    def ask(self, method: str, path: str, body: object = None, headers: dict[str, str] | None = None) -> Any:
        """Returns the JSON of the answer, or of the error."""
        text = ask(self.api, path, method, headers, b"" if body is None else json.dumps(body).encode()).text
        return json.loads(text) if text else None

    def get(self, path: str) -> Any:
        return self.ask("GET", path)

    def code(self, method: str, path: str, body: object = None) -> int | None:
        """Returns the code of the error. A refusal writes nothing."""
        before = len(self.records)
        answer = self.ask(method, path, body)
        code = answer.get("error_code") if isinstance(answer, dict) else None
        assert code is None or len(self.records) == before
        return code

    def register(self, subject: str, body: object, query: str = "") -> int:
        answer = self.ask("POST", f"/subjects/{subject}/versions{query}", body)
        assert "id" in answer, answer
        return int(answer["id"])

    def erase(self, path: str) -> None:
        assert self.code("DELETE", path) is None
        assert self.code("DELETE", f"{path}?permanent=true") is None

    async def _route(self, request: Request) -> Any:
        check_media(request)
        take_context(request)
        return await self._routes(request)

    async def _answer(self, row: Route, request: Request) -> Any:
        answer = row.answer(Call(request, await request.body(), self.state))
        if row.mode is not ExecutionMode.CHANGING:
            return answer
        assert not any(self.append(*answer.changes))
        return answer.answer
