"""The routes of the registry, and the way in which each is answered."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, auto
from typing import Any, Final, NamedTuple

from gateway.registry.calls import schemas, settings, subjects
from gateway.registry.calls.call import Call


class Way(Enum):
    LASTING = auto()
    """An answer never changes, so only a miss makes a follower look for new records."""
    QUICK = auto()
    """The event loop answers from the state."""
    PARSING = auto()
    """A thread answers, because it parses schemas."""
    CHANGING = auto()
    """The leader answers. The function returns an Outcome."""


class Row(NamedTuple):
    method: str
    pattern: str
    way: Way
    answer: Callable[[Call], Any]
    shortcut: Callable[[Call], Any] | None = None
    """Any registry tries this before a change. It returns the answer, or None if the change is needed."""


_VERSION: Final = "/subjects/{subject}/versions/{version}"
_SETTINGS: Final = (
    ("GET", "/config", Way.QUICK, settings.config),
    ("PUT", "/config", Way.CHANGING, settings.set_config),
    ("DELETE", "/config", Way.CHANGING, settings.delete_config),
    ("GET", "/mode", Way.QUICK, settings.mode),
    ("PUT", "/mode", Way.CHANGING, settings.set_mode),
    ("DELETE", "/mode", Way.CHANGING, settings.delete_mode),
)

TABLE: Final = (
    Row("GET", "/", Way.LASTING, lambda call: {}),
    Row("POST", "/", Way.LASTING, lambda call: {}),
    Row("GET", "/schemas", Way.QUICK, schemas.listing),
    Row("GET", "/schemas/types", Way.LASTING, schemas.types),
    Row("GET", "/schemas/ids/{id}", Way.LASTING, schemas.schema),
    Row("GET", "/schemas/ids/{id}/schema", Way.LASTING, schemas.text),
    Row("GET", "/schemas/ids/{id}/subjects", Way.QUICK, schemas.subjects),
    Row("GET", "/schemas/ids/{id}/versions", Way.QUICK, schemas.versions),
    Row("GET", "/schemas/guids/{guid}", Way.LASTING, schemas.by_guid),
    Row("GET", "/schemas/guids/{guid}/ids", Way.QUICK, schemas.ids_of_guid),
    Row("GET", "/subjects", Way.QUICK, subjects.listing),
    Row("POST", "/subjects/{subject}", Way.PARSING, subjects.look_up),
    Row("DELETE", "/subjects/{subject}", Way.CHANGING, subjects.delete_subject),
    Row("GET", "/subjects/{subject}/metadata", Way.QUICK, subjects.with_metadata),
    Row("GET", "/subjects/{subject}/versions", Way.QUICK, subjects.versions),
    Row("POST", "/subjects/{subject}/versions", Way.CHANGING, subjects.register, subjects.registered),
    Row("GET", _VERSION, Way.QUICK, subjects.version),
    Row("DELETE", _VERSION, Way.CHANGING, subjects.delete_version),
    Row("GET", f"{_VERSION}/schema", Way.QUICK, subjects.text),
    Row("GET", f"{_VERSION}/referencedby", Way.QUICK, subjects.referrers),
    Row("POST", "/compatibility/subjects/{subject}/versions", Way.PARSING, subjects.check),
    Row("POST", f"/compatibility{_VERSION}", Way.PARSING, subjects.check),
    *(
        Row(method, path + scope, way, answer)
        for method, path, way, answer in _SETTINGS
        for scope in ("", "/{subject}")
    ),
    Row("GET", "/contexts", Way.QUICK, schemas.contexts),
    Row("DELETE", "/contexts/{name}", Way.CHANGING, schemas.delete_context),
    Row("GET", "/associations/resources/{resourceNamespace}/{resourceName}", Way.LASTING, schemas.associations),
    Row("GET", "/associations/resources/{resourceId}", Way.LASTING, schemas.associations),
    Row("GET", "/associations/subjects/{subject}", Way.LASTING, schemas.associations),
    Row("POST", "/associations", Way.LASTING, schemas.change_associations),
    Row("PUT", "/associations", Way.LASTING, schemas.change_associations),
    Row("DELETE", "/associations/resources/{resourceId}", Way.LASTING, schemas.change_associations),
)
