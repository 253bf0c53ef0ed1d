"""The routes of the registry, each with its execution mode."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, auto
from typing import Any, Final, NamedTuple

from gateway.registry.calls import schemas, settings, subjects
from gateway.registry.calls.call import Call


class ExecutionMode(Enum):
    LASTING = auto()
    """The mode of a call that a follower may answer without catching up first, such as a schema lookup by id.

    The schema of an id never changes, but the fields that `fetchMaxId` and `includeSubjects` add can be stale. If the
    schema is not found, the follower catches up with `_schemas` and tries again.
    """
    QUICK = auto()
    """The mode of a fast lookup, which runs on the event loop."""
    PARSING = auto()
    """The mode of a call that parses schemas, and so runs on a thread."""
    CHANGING = auto()
    """The mode of a call that changes the registry, and so runs on the leader registry.

    The call's handler returns an Outcome.
    """


class Route(NamedTuple):
    method: str
    pattern: str
    mode: ExecutionMode
    answer: Callable[[Call], Any]
    shortcut: Callable[[Call], Any] | None = None
    """A function that answers a write request directly if the request would change nothing.

    An example is a request to register a schema that already exists. The function returns None if a write is needed. A
    follower registry calls the function too, and forwards the request to the leader only if the result is None.
    """


_VERSION: Final = "/subjects/{subject}/versions/{version}"
_SETTINGS: Final = (
    ("GET", "/config", ExecutionMode.QUICK, settings.config),
    ("PUT", "/config", ExecutionMode.CHANGING, settings.set_config),
    ("DELETE", "/config", ExecutionMode.CHANGING, settings.delete_config),
    ("GET", "/mode", ExecutionMode.QUICK, settings.mode),
    ("PUT", "/mode", ExecutionMode.CHANGING, settings.set_mode),
    ("DELETE", "/mode", ExecutionMode.CHANGING, settings.delete_mode),
)

TABLE: Final = (
    Route("GET", "/", ExecutionMode.LASTING, lambda call: {}),
    Route("POST", "/", ExecutionMode.LASTING, lambda call: {}),
    Route("GET", "/schemas", ExecutionMode.QUICK, schemas.listing),
    Route("GET", "/schemas/types", ExecutionMode.LASTING, schemas.types),
    Route("GET", "/schemas/ids/{id}", ExecutionMode.LASTING, schemas.schema),
    Route("GET", "/schemas/ids/{id}/schema", ExecutionMode.LASTING, schemas.text),
    Route("GET", "/schemas/ids/{id}/subjects", ExecutionMode.QUICK, schemas.subjects),
    Route("GET", "/schemas/ids/{id}/versions", ExecutionMode.QUICK, schemas.versions),
    Route("GET", "/schemas/guids/{guid}", ExecutionMode.LASTING, schemas.by_guid),
    Route("GET", "/schemas/guids/{guid}/ids", ExecutionMode.QUICK, schemas.ids_of_guid),
    Route("GET", "/subjects", ExecutionMode.QUICK, subjects.listing),
    Route("POST", "/subjects/{subject}", ExecutionMode.PARSING, subjects.look_up),
    Route("DELETE", "/subjects/{subject}", ExecutionMode.CHANGING, subjects.delete_subject),
    Route("GET", "/subjects/{subject}/metadata", ExecutionMode.QUICK, subjects.with_metadata),
    Route("GET", "/subjects/{subject}/versions", ExecutionMode.QUICK, subjects.versions),
    Route("POST", "/subjects/{subject}/versions", ExecutionMode.CHANGING, subjects.register, subjects.registered),
    Route("GET", _VERSION, ExecutionMode.QUICK, subjects.version),
    Route("DELETE", _VERSION, ExecutionMode.CHANGING, subjects.delete_version),
    Route("GET", f"{_VERSION}/schema", ExecutionMode.QUICK, subjects.text),
    Route("GET", f"{_VERSION}/referencedby", ExecutionMode.QUICK, subjects.referrers),
    Route("POST", "/compatibility/subjects/{subject}/versions", ExecutionMode.PARSING, subjects.check),
    Route("POST", f"/compatibility{_VERSION}", ExecutionMode.PARSING, subjects.check),
    *(
        Route(method, path + scope, mode, answer)
        for method, path, mode, answer in _SETTINGS
        for scope in ("", "/{subject}")
    ),
    Route("GET", "/contexts", ExecutionMode.QUICK, schemas.contexts),
    Route("DELETE", "/contexts/{name}", ExecutionMode.CHANGING, schemas.delete_context),
    Route(
        "GET", "/associations/resources/{resourceNamespace}/{resourceName}", ExecutionMode.LASTING, schemas.associations
    ),
    Route("GET", "/associations/resources/{resourceId}", ExecutionMode.LASTING, schemas.associations),
    Route("GET", "/associations/subjects/{subject}", ExecutionMode.LASTING, schemas.associations),
    Route("POST", "/associations", ExecutionMode.LASTING, schemas.change_associations),
    Route("PUT", "/associations", ExecutionMode.LASTING, schemas.change_associations),
    Route("DELETE", "/associations/resources/{resourceId}", ExecutionMode.LASTING, schemas.change_associations),
)
