"""The registry's API calls under `/config` and `/mode`."""

from __future__ import annotations

from typing import Any, Final

import msgspec

from gateway.http.api import ApiError, decode_json
from gateway.registry.calls.call import Call
from gateway.registry.state import configs, errors
from gateway.registry.state.records import Config, Mode, Outcome

_LEVEL: Final = "compatibilityLevel"
_LEVEL_IN_CHANGES: Final = "compatibility"


def config(call: Call) -> Config:
    scope = call.scope
    found = (
        call.state.config_in(scope) if call.request.flag("defaultToGlobal") else configs.own_config(call.state, scope)
    )
    if found is None:
        raise ApiError(errors.NO_CONFIG, f"Subject '{scope}' does not have subject-level compatibility configured")
    return found


def set_config(call: Call) -> Outcome[dict[str, Any]]:
    fields = decode_json(call.body, dict[str, Any])
    if _LEVEL_IN_CHANGES in fields:
        fields[_LEVEL] = fields.pop(_LEVEL_IN_CHANGES)
    stored, changes = configs.set_config(call.state, call.scope, fields)
    response = {
        _LEVEL_IN_CHANGES if name == _LEVEL else name: value for name, value in msgspec.to_builtins(stored).items()
    }
    return Outcome(response, changes)


def delete_config(call: Call) -> Outcome[Config]:
    return configs.delete_config(call.state, call.scope)


def mode(call: Call) -> Mode:
    scope = call.scope
    found = call.state.mode_in(scope) if call.request.flag("defaultToGlobal") else configs.own_mode(call.state, scope)
    if found is None:
        raise ApiError(errors.NO_MODE, f"Subject '{scope}' does not have subject-level mode configured")
    return Mode(mode=found)


def set_mode(call: Call) -> Outcome[Mode]:
    wanted = decode_json(call.body, Mode).mode
    stored, changes = configs.set_mode(call.state, call.scope, wanted, call.request.flag("force"))
    return Outcome(Mode(mode=stored), changes)


def delete_mode(call: Call) -> Outcome[dict[str, str]]:
    old, changes = configs.delete_mode(call.state, call.scope, call.request.flag("recursive"))
    return Outcome({} if old is None else {"mode": old}, changes)
