"""Turns AlterClientQuotas requests into metadata records.

Each quota entity (such as a user or a client id) succeeds or fails on its own, and is changed atomically. An unchanged
value needs no record. Counterpart: ClientQuotaControlManager (KIP-546, KIP-612).
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Final

from broker.controller.event_queue import Steps
from broker.controller.view import NO_ERROR, ControllerResult, ControllerView, ResultError, check_record_count
from broker.metadata.image import CLIENT_ID, IP, USER, QuotaEntity
from broker.metadata.image_records import VersionedRecord
from broker.network.sockets import may_be_host
from common.quantities import INT_MAX, LONG_MAX
from protocol.errors import ApiError, ErrorCode
from protocol.messages.alter_client_quotas import AlterClientQuotasRequest, AlterClientQuotasResponse
from protocol.metadata.configs import ClientQuotaRecord

_INTEGERS: Final = {
    "producer_byte_rate": LONG_MAX,
    "consumer_byte_rate": LONG_MAX,
    "connection_creation_rate": INT_MAX,
}
"""The quotas whose values must be whole numbers. Maps each quota's name to its maximum value."""
_OF_CLIENTS: Final = frozenset(
    {"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}
)
_OF_ADDRESSES: Final = frozenset({"connection_creation_rate"})
_FRACTION: Final = 1e-6
"""The tolerance for treating a double as a whole number."""


def alter_client_quotas(
    view: ControllerView, request: AlterClientQuotasRequest
) -> Steps[ControllerResult[AlterClientQuotasResponse]]:
    records: list[VersionedRecord] = []
    errors: dict[QuotaEntity, ResultError] = {}
    for entry in request.entries:
        # If a type occurs twice, the last occurrence wins.
        entity = tuple(sorted({each.entity_type: each.entity_name for each in entry.entity}.items()))
        if entity in errors:
            errors[entity] = ResultError(ErrorCode.INVALID_REQUEST, "The request names this entity more than once.")
            continue
        errors[entity] = NO_ERROR
        try:
            records += _changes(view, entity, entry)
        except ApiError as error:
            errors[entity] = ResultError.of(error)
        yield
    check_record_count(records)
    response = AlterClientQuotasResponse(
        entries=[
            AlterClientQuotasResponse.EntryData(
                error_code=error.code,
                error_message=error.message,
                entity=[
                    AlterClientQuotasResponse.EntityData(entity_type=kind, entity_name=name) for kind, name in entity
                ],
            )
            for entity, error in errors.items()
        ]
    )
    return ControllerResult([] if request.validate_only else records, response, is_atomic=True)


def _changes(
    view: ControllerView, entity: QuotaEntity, entry: AlterClientQuotasRequest.EntryData
) -> list[VersionedRecord]:
    new_values = {operation.key: None if operation.remove else operation.value for operation in entry.ops}
    if len(new_values) != len(entry.ops):
        raise _invalid("The request names a quota of this entity more than once.")
    known = _known_quotas(dict(entity))
    present = view.image.client_quotas.entities.get(entity, {})
    records: list[VersionedRecord] = []
    for key, value in new_values.items():
        if value is not None:
            _check_value(known, key, value)
        if value != present.get(key):
            data = [ClientQuotaRecord.EntityData(entity_type=kind, entity_name=name) for kind, name in entity]
            records.append((ClientQuotaRecord(entity=data, key=key, value=value or 0.0, remove=value is None), 0))
    return records


def _known_quotas(entity: Mapping[str, str | None]) -> frozenset[str]:
    """Validates a quota entity, and returns the names of the quotas that may be set for it."""
    if not entity:
        raise _invalid("An entity has a user, a client id or an address.")
    for kind, name in entity.items():
        if kind not in (USER, CLIENT_ID, IP):
            raise _invalid(f"There are no quotas by {kind}.")
        if name == "":
            raise _invalid(f"The name of the {kind} is empty; null stands for the default.")
    if IP not in entity:
        return _OF_CLIENTS
    if len(entity) > 1:
        raise _invalid("A quota by address cannot be one by user or client id as well.")
    address = entity[IP]
    if address is not None and not may_be_host(address):
        raise _invalid(f"{address} is neither an address nor the name of a host.")
    return _OF_ADDRESSES


def _check_value(known: frozenset[str], key: str, value: float) -> None:
    if key not in known:
        raise _invalid(f"There is no quota {key} for such an entity.")
    if not 0 < value < math.inf:
        raise _invalid(f"The quota {key} must be a finite number greater than 0.")
    highest = _INTEGERS.get(key)
    if highest is None:
        return
    if value > float(highest):  # The largest long rounds up by one as a double, and users set it to mean "no limit".
        raise _invalid(f"The quota {key} is greater than {highest}.")
    if math.fmod(value, 1.0) > _FRACTION:
        raise _invalid(f"The quota {key} must be a whole number.")


def _invalid(message: str) -> ApiError:
    return ApiError(ErrorCode.INVALID_REQUEST, message)
