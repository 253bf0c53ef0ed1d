"""Changes the settings (such as the compatibility level) and the mode (such as READONLY) of subjects and contexts."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from gateway.http.api import ApiError
from gateway.registry.state import errors
from gateway.registry.state.contracts import check_rules
from gateway.registry.state.deletion import check_unreferenced, check_writable, erase_records
from gateway.registry.state.records import CONFIG, MODE, Config, Mode, Outcome, TopicRecord, change, scope_key
from gateway.registry.state.state import READONLY_OVERRIDE, READWRITE, State
from gateway.registry.state.subjects import ABOVE_CONTEXTS, check_scope, context_of, split
from schemas.levels import Level

IMPORT: Final = "IMPORT"
FORWARD: Final = "FORWARD"
MODES: Final = (READWRITE, "READONLY", READONLY_OVERRIDE, IMPORT, FORWARD)
_ALWAYS_SET: Final = ("", ABOVE_CONTEXTS)
"""The two scopes that always have settings and a mode: the default schema context, and the global scope.

Both scopes report the registry's defaults until someone changes their settings or mode.
"""


def level_named(text: str) -> str:
    name = text.strip().upper()
    if name not in Level.__members__:
        raise ApiError(
            errors.INVALID_LEVEL,
            "Invalid compatibility level. Valid values are none, backward, forward, full, backward_transitive, "
            "forward_transitive, and full_transitive",
        )
    return name


def own_config(state: State, scope: str) -> Config | None:
    """Returns the settings of a subject or context, or None if that scope has no settings of its own.

    The result always has a compatibility level, which may be inherited. No other setting in the result is inherited.
    """
    config = state.configs.get(scope, Config() if scope in _ALWAYS_SET else None)
    return None if config is None else replace(config, compatibility_level=state.config_in(scope).compatibility_level)


def own_mode(state: State, scope: str) -> str | None:
    return state.modes.get(scope, state.mode_in(scope) if scope in _ALWAYS_SET else None)


def set_config(state: State, scope: str, fields: Mapping[str, Any]) -> Outcome[Config]:
    """Updates the settings of a subject or context.

    A null value in `fields` removes that setting. A setting that is missing from `fields` stays unchanged.

    The keys of `fields` are spelled as in the records of `_schemas`.
    """
    check_scope(scope)
    try:
        config = msgspec.convert(
            msgspec.to_builtins(state.configs.get(scope, Config())) | {**fields, "subject": None}, Config, strict=False
        )
    except msgspec.ValidationError as error:
        raise ApiError(422, f"The settings are not as expected: {error}") from None
    if config.compatibility_level is not None:
        config.compatibility_level = level_named(config.compatibility_level)
    check_rules(config.default_rule_set)
    check_rules(config.override_rule_set)
    check_writable(state, scope)
    if config == state.configs.get(scope):
        return Outcome(config)
    return Outcome(config, [change(scope_key(CONFIG, scope), replace(config, subject=scope or None))])


def delete_config(state: State, scope: str) -> Outcome[Config]:
    config = own_config(state, scope)
    if config is None:
        raise errors.no_subject(scope)
    check_writable(state, scope)
    return Outcome(config, state.tombstones([scope_key(CONFIG, scope)]))


def set_mode(state: State, scope: str, text: str, is_forced: bool) -> Outcome[str]:
    check_scope(scope)
    mode = text.strip().upper()
    if mode not in MODES:
        raise ApiError(errors.INVALID_MODE, f"Invalid mode {text!r}. Valid values are {', '.join(MODES)}")
    if mode == FORWARD and scope != ABOVE_CONTEXTS:
        raise ApiError(errors.INVALID_MODE, f"Only the scope {ABOVE_CONTEXTS} can have the mode {FORWARD}")
    if mode == state.modes.get(scope) == state.mode_in(scope):
        return Outcome(mode)
    begins_import = mode == IMPORT and state.mode_in(scope) != IMPORT and not is_forced
    changes = _clear_records(state, scope) if begins_import else []
    return Outcome(mode, [*changes, change(scope_key(MODE, scope), Mode(subject=scope or None, mode=mode))])


def _clear_records(state: State, scope: str) -> list[TopicRecord]:
    """Returns the tombstones that empty a subject or context before it is switched to the mode IMPORT.

    All versions in `scope` must already be soft-deleted, and the tombstones delete them permanently. Raises ApiError if
    a version is not soft-deleted, or if a schema outside `scope` references it.

    Confluent has a record type for this purpose, CLEAR_SUBJECT. It is not used here, because Karapace would ignore it.
    """
    versions = state.versions_in(scope)
    if not all(each.deleted for each in versions):
        raise ApiError(
            errors.NOT_PERMITTED, "Cannot import since found existing subjects: delete them, or add force=true"
        )
    check_unreferenced(state, versions, with_deleted=True)
    return erase_records(state, versions)


def delete_mode(state: State, scope: str, is_recursive: bool) -> Outcome[str | None]:
    """Deletes the mode of a subject or context. With `is_recursive`, a context's subjects lose their modes too."""
    mode = own_mode(state, scope)
    if mode is None and not is_recursive:
        raise errors.no_subject(scope)
    context, name = split(scope)
    scopes = [
        each for each in state.modes if each == scope or (is_recursive and not name and context_of(each) == context)
    ]
    return Outcome(mode, state.tombstones(scope_key(MODE, each) for each in scopes))
