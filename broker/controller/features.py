"""Handles UpdateFeatures, which changes finalized feature levels. A request changes either all of its features or none.

A level must be supported by this controller, by every registered broker and by every other controller.

kraft.version is special, because Raft stores it and no metadata record does. This module only tells its caller the new
level of kraft.version. But the controller sends a response when the request's records are committed, so the request
needs a record. This module therefore also returns a NoOpRecord.

Counterpart: FeatureControlManager (KIP-584, KIP-778, KIP-1022).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from enum import IntEnum
from typing import NamedTuple

from broker.controller.view import ControllerResult, ControllerView
from broker.metadata.dynamic_config import MIN_INSYNC_REPLICAS
from broker.metadata.image import CLUSTER_DEFAULT, ConfigResourceType
from broker.metadata.image_records import VersionedRecord
from config.zookeeper import COMPATIBLE_RELEASE
from protocol.errors import ApiError, ErrorCode
from protocol.features import (
    DISABLED,
    ELIGIBLE_LEADER_REPLICAS_VERSION,
    FEATURES,
    KRAFT_VERSION,
    METADATA_VERSION,
    MetadataVersion,
    VersionRange,
    dependency_problem,
    metadata_changed_between,
)
from protocol.messages.update_features import UpdateFeaturesRequest, UpdateFeaturesResponse
from protocol.metadata.configs import ConfigRecord, FeatureLevelRecord
from protocol.metadata.log import NoOpRecord


class UpgradeType(IntEnum):
    UPGRADE = 1
    SAFE_DOWNGRADE = 2
    UNSAFE_DOWNGRADE = 3


class FeatureContext(NamedTuple):
    """What UpdateFeatures needs besides the metadata: the levels that this controller supports, Raft's current
    kraft.version, and the request's version.
    """

    supported: Mapping[str, VersionRange]
    kraft_version: int
    request_version: int


class FeatureUpdate(NamedTuple):
    """The outcome of UpdateFeatures.

    `new_kraft_version` is set if the request changes kraft.version. The caller must pass that level to Raft before
    appending the request's metadata records. Raft applies the level, or only checks it for a `validate_only` request.
    """

    response: UpdateFeaturesResponse
    new_kraft_version: int | None


def update_features(
    view: ControllerView, request: UpdateFeaturesRequest, context: FeatureContext
) -> ControllerResult[FeatureUpdate]:
    levels = {
        METADATA_VERSION: int(view.image.features.metadata_version),
        KRAFT_VERSION: context.kraft_version,
        **view.image.features.finalized,
    }
    proposed = {**levels, **{update.feature: update.max_version_level for update in request.feature_updates}}
    records: list[VersionedRecord] = []
    new_kraft_version: int | None = None
    try:
        for update in request.feature_updates:
            name, level = update.feature, update.max_version_level
            upgrade_type = _upgrade_type(update, context.request_version)
            _check_level(view, context, name, level, levels.get(name, 0), upgrade_type)
            if name == KRAFT_VERSION:
                if level != context.kraft_version:
                    new_kraft_version = level
                    records.append((NoOpRecord(), 0))
            elif name == METADATA_VERSION:
                records.append((_metadata_version_record(view, level, upgrade_type), 0))
            else:
                problem = dependency_problem(name, level, proposed)
                if problem is not None:
                    raise _invalid(name, level, problem)
                records.append((FeatureLevelRecord(name=name, feature_level=level), 0))
    except ApiError as error:
        message = f"No feature was changed: {error.message}"
        return ControllerResult(
            [], FeatureUpdate(UpdateFeaturesResponse(error_code=error.code, error_message=message), None)
        )
    if request.validate_only:
        return ControllerResult([], FeatureUpdate(_success(request, context), new_kraft_version))
    if proposed.get(ELIGIBLE_LEADER_REPLICAS_VERSION, 0) > levels.get(ELIGIBLE_LEADER_REPLICAS_VERSION, 0):
        records = [*_elr_safety_records(view), *records]
    return ControllerResult(records, FeatureUpdate(_success(request, context), new_kraft_version), is_atomic=True)


def _upgrade_type(update: UpdateFeaturesRequest.FeatureUpdateKey, request_version: int) -> int:
    if request_version == 0:
        return UpgradeType.SAFE_DOWNGRADE if update.allow_downgrade else UpgradeType.UPGRADE
    return update.upgrade_type


def _check_level(
    view: ControllerView, context: FeatureContext, name: str, level: int, current: int, upgrade_type: int
) -> None:
    if upgrade_type not in (*UpgradeType,):
        raise _invalid(name, level, f"{upgrade_type} is not a valid upgrade type.")
    if name not in FEATURES and name != METADATA_VERSION:
        raise _invalid(name, level, "There is no such feature.")
    if level < 0:
        raise _invalid(name, level, "A level cannot be negative.")
    for who, supported in _supporters(view, context):
        range_ = supported.get(name, DISABLED)
        if not range_.includes(level):
            what = f"serves {range_} only" if range_.max > 0 else "does not support this feature"
            raise _invalid(name, level, f"{who} {what}.")
    if level < current and upgrade_type == UpgradeType.UPGRADE:
        raise _invalid(name, level, f"That is a downgrade from {current}, which must be requested explicitly.")
    if level > current and upgrade_type != UpgradeType.UPGRADE:
        raise _invalid(name, level, f"That is not a downgrade: the level is {current}.")
    release = view.image.configs.of_cluster().get(COMPATIBLE_RELEASE)
    if release is not None and level > current and name not in (METADATA_VERSION, KRAFT_VERSION):
        raise _invalid(
            name,
            level,
            f"Brokers of Kafka {release} may have to go on with this cluster, and could not read what is written then. "
            "`barnabas migrate zookeeper --finalize` makes the migration final.",
        )
    if name == KRAFT_VERSION and level < current:
        raise _invalid(name, level, "It cannot be lowered.")


def _supporters(view: ControllerView, context: FeatureContext) -> Iterator[tuple[str, Mapping[str, VersionRange]]]:
    yield f"Controller {view.settings.node_id}", context.supported
    for broker in view.image.cluster.brokers.values():
        yield f"Broker {broker.id}", broker.supported_features
    for controller in view.image.cluster.controllers.values():
        if controller.id != view.settings.node_id:
            yield f"Controller {controller.id}", controller.supported_features
    if view.image.features.metadata_version.is_controller_registration_supported:
        for voter_id in view.settings.voter_ids:
            if voter_id != view.settings.node_id and voter_id not in view.image.cluster.controllers:
                yield f"Controller {voter_id}, which has not registered,", {}


def _metadata_version_record(view: ControllerView, level: int, upgrade_type: int) -> FeatureLevelRecord:
    current, wanted = view.image.features.metadata_version, MetadataVersion(level)
    if wanted < current and metadata_changed_between(wanted, current):
        reason = "It could drop metadata"
        if upgrade_type == UpgradeType.UNSAFE_DOWNGRADE:
            reason += ", and unsafe downgrades are not supported"
        raise ApiError(
            ErrorCode.INVALID_UPDATE_VERSION,
            f"metadata.version cannot be lowered from {int(current)} to {level}. {reason}.",
        )
    return FeatureLevelRecord(name=METADATA_VERSION, feature_level=level)


def _elr_safety_records(view: ControllerView) -> list[VersionedRecord]:
    """Returns the records that make min.insync.replicas a cluster-wide default. They also remove that setting from
    individual brokers. Eligible leader replicas (ELR) are safe only if all brokers use the same value."""
    records: list[VersionedRecord] = []
    configs = view.image.configs
    if MIN_INSYNC_REPLICAS not in configs.of_cluster():
        value = view.rules.topic_value(MIN_INSYNC_REPLICAS, {}, {}, {})
        records.append(
            (
                ConfigRecord(
                    resource_type=CLUSTER_DEFAULT.type,
                    resource_name=CLUSTER_DEFAULT.name,
                    name=MIN_INSYNC_REPLICAS,
                    value=value,
                ),
                0,
            )
        )
    for resource, config in configs.resources.items():
        if resource.type == ConfigResourceType.BROKER and resource.name and MIN_INSYNC_REPLICAS in config:
            record = ConfigRecord(
                resource_type=resource.type, resource_name=resource.name, name=MIN_INSYNC_REPLICAS, value=None
            )
            records.append((record, 0))
    return records


def _success(request: UpdateFeaturesRequest, context: FeatureContext) -> UpdateFeaturesResponse:
    response = UpdateFeaturesResponse(error_message=None)
    if context.request_version <= 1:
        response.results = [
            # Kafka writes the name of "no error" here, and tools may print it.
            UpdateFeaturesResponse.UpdatableFeatureResult(feature=update.feature, error_message=ErrorCode.NONE.name)
            for update in request.feature_updates
        ]
    return response


def _invalid(name: str, level: int, reason: str) -> ApiError:
    return ApiError(ErrorCode.INVALID_UPDATE_VERSION, f"{name} cannot be set to {level}. {reason}")
