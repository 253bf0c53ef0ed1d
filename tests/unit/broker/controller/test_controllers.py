from __future__ import annotations

import pytest

from broker.controller.controllers import register_controller, unregister_controller
from protocol.errors import ApiError, ErrorCode
from protocol.features import METADATA_VERSION
from protocol.messages.controller_registration import ControllerRegistrationRequest
from protocol.messages.unregister_controller import UnregisterControllerRequest
from protocol.metadata.brokers import RegisterControllerRecord
from tests.support.controller import image_of, level_record, uuid, view_of


def registration(controller_id: int) -> ControllerRegistrationRequest:
    listener = ControllerRegistrationRequest.Listener(name="CONTROLLER", host="h", port=9093)
    return ControllerRegistrationRequest(controller_id=controller_id, incarnation_id=uuid(1), listeners=[listener])


def test_controllers_register() -> None:
    ((record, _),) = register_controller(view_of(), registration(3)).records
    assert isinstance(record, RegisterControllerRecord) and record.end_points[0].port == 9093
    with pytest.raises(ApiError) as refusal:
        register_controller(view_of(level_record(METADATA_VERSION, 14)), registration(3))
    assert refusal.value.code == ErrorCode.UNSUPPORTED_VERSION


def test_controllers_that_are_gone_are_unregistered() -> None:
    registered = register_controller(view_of(), registration(3)).records
    view = view_of(*registered)
    request = UnregisterControllerRequest(controller_id=3)
    assert not image_of(*registered, *unregister_controller(view, request, [1, 2]).records).cluster.controllers
    older = level_record(METADATA_VERSION, 32)
    for refusing, controller_id, code in (
        (view_of(*register_controller(view, registration(2)).records), 2, ErrorCode.INVALID_REQUEST),
        (view, 4, ErrorCode.CONTROLLER_ID_NOT_REGISTERED),
        (view, view.settings.node_id, ErrorCode.INVALID_REQUEST),
        (view_of(*registered, older), 3, ErrorCode.UNSUPPORTED_VERSION),
    ):
        with pytest.raises(ApiError) as refusal:
            unregister_controller(refusing, UnregisterControllerRequest(controller_id=controller_id), [1, 2])
        assert refusal.value.code == code
