"""Registers and unregisters controllers (KIP-919). Nodes need the registrations when they look for controllers or check
a feature upgrade.

Counterpart: the controller registration code in ClusterControlManager.
"""

from __future__ import annotations

from collections.abc import Collection

from broker.controller.view import ControllerResult, ControllerView
from protocol.errors import ApiError, ErrorCode
from protocol.features import MetadataVersion
from protocol.messages.controller_registration import ControllerRegistrationRequest, ControllerRegistrationResponse
from protocol.messages.unregister_controller import UnregisterControllerRequest, UnregisterControllerResponse
from protocol.metadata.brokers import RegisterControllerRecord, UnregisterControllerRecord


def register_controller(
    view: ControllerView, request: ControllerRegistrationRequest
) -> ControllerResult[ControllerRegistrationResponse]:
    if not view.image.features.metadata_version.is_controller_registration_supported:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION, "This metadata.version does not support controller registration.")
    record = RegisterControllerRecord(
        controller_id=request.controller_id,
        incarnation_id=request.incarnation_id,
        zk_migration_ready=False,
        end_points=[
            RegisterControllerRecord.ControllerEndpoint(
                name=listener.name,
                host=listener.host,
                port=listener.port,
                security_protocol=listener.security_protocol,
            )
            for listener in request.listeners
        ],
        features=[
            RegisterControllerRecord.ControllerFeature(
                name=feature.name,
                min_supported_version=feature.min_supported_version,
                max_supported_version=feature.max_supported_version,
            )
            for feature in request.features
        ],
    )
    return ControllerResult([(record, 0)], ControllerRegistrationResponse(), is_atomic=True)


def unregister_controller(
    view: ControllerView, request: UnregisterControllerRequest, voter_ids: Collection[int]
) -> ControllerResult[UnregisterControllerResponse]:
    controller_id = request.controller_id
    if controller_id == view.settings.node_id:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"Controller {controller_id} is active, and stays registered.")
    if controller_id in voter_ids:
        # Upgrades of features are checked against the registrations, so one could pass that this voter cannot run.
        raise ApiError(
            ErrorCode.INVALID_REQUEST, f"Controller {controller_id} is a voter. Remove it from the quorum first."
        )
    if not view.image.features.metadata_version.is_controller_unregistration_supported:
        raise ApiError(
            ErrorCode.UNSUPPORTED_VERSION,
            f"Controllers are unregistered from metadata.version {MetadataVersion.IBP_4_4_IV2} on.",
        )
    if controller_id not in view.image.cluster.controllers:
        raise ApiError(ErrorCode.CONTROLLER_ID_NOT_REGISTERED, f"Controller {controller_id} is not registered.")
    record = UnregisterControllerRecord(controller_id=controller_id)
    return ControllerResult([(record, 0)], UnregisterControllerResponse(error_message=None), is_atomic=True)
