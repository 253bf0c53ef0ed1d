"""DescribeClientQuotas (API key 48), versions 0-1: the quotas of the entities that a filter matches.

Each component of the filter names an entity type, and matches an exact name, the default entity, or any entity of that
type. A strict filter excludes entities that have any additional type. For example, a strict filter for a user excludes
the entities that combine that user with a client id. Counterpart: ClientQuotasImage.describe (KIP-546).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, cast

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.metadata.encoded import THINGS_AT_ONCE, encode_in_parts
from broker.metadata.image import CLIENT_ID, IP, USER, QuotaEntity
from protocol.errors import ApiError, ErrorCode
from protocol.messages.describe_client_quotas import DescribeClientQuotasRequest, DescribeClientQuotasResponse

Entry = DescribeClientQuotasResponse.EntryData

EXACT, DEFAULT, ANY = 0, 1, 2
"""The match types of a filter component: an exact name, the default entity, or any entity of the type."""
_ANY_NAME: Final = object()

# Kafka lists an entity's quotas in the order of a Java HashMap, and clients' tests compare whole lists. That map grows
# at its fourth entry, which changes the order. Before that, the last two keys share a bucket: this is their order if
# one request has set both, or if they come from a snapshot.
_ORDER_OF_FEW: Final = ("consumer_byte_rate", "controller_mutation_rate", "request_percentage", "producer_byte_rate")
_ORDER_OF_ALL: Final = ("producer_byte_rate", "consumer_byte_rate", "controller_mutation_rate", "request_percentage")

Filter = dict[str, object]
"""A quota filter: the wanted name for each entity type. None stands for the default entity, and `_ANY_NAME` for any
name.
"""


def handle(request: DescribeClientQuotasRequest, context: RequestContext) -> HandlerResult:
    wanted = _filter(request)
    entities = context.node.metadata.image.client_quotas.entities
    if request.strict and _ANY_NAME not in wanted.values():
        only = cast(QuotaEntity, tuple(sorted(wanted.items())))
        entities = {only: entities[only]} if only in entities else {}

    def entries_of(some: Iterable[tuple[QuotaEntity, Mapping[str, float]]]) -> list[Entry]:
        return [_entry(entity, quotas) for entity, quotas in some if _matches(entity, wanted, is_strict=request.strict)]

    if len(entities) <= THINGS_AT_ONCE:
        return _response(entries_of(entities.items()))
    return encode_in_parts(entities.items(), entries_of, _response, context.api_version, context.node.clock)


def _response(entries: list[Entry]) -> DescribeClientQuotasResponse:
    return DescribeClientQuotasResponse(entries=entries)


def _entry(entity: QuotaEntity, quotas: Mapping[str, float]) -> Entry:
    return Entry(
        entity=[DescribeClientQuotasResponse.EntityData(entity_type=kind, entity_name=name) for kind, name in entity],
        values=[DescribeClientQuotasResponse.ValueData(key=key, value=quotas[key]) for key in _ordered_keys(quotas)],
    )


def _ordered_keys(quotas: Mapping[str, float]) -> list[str]:
    order = _ORDER_OF_FEW if len(quotas) < len(_ORDER_OF_ALL) else _ORDER_OF_ALL
    return [*(key for key in order if key in quotas), *(key for key in quotas if key not in order)]


def _filter(request: DescribeClientQuotasRequest) -> Filter:
    wanted: Filter = {}
    for component in request.components:
        kind, match = component.entity_type, component.match
        if not kind:
            raise ApiError(ErrorCode.INVALID_REQUEST, "A component of the filter has no type.")
        if kind in wanted:
            raise ApiError(ErrorCode.INVALID_REQUEST, f"The type {kind} appears in the filter more than once.")
        if kind not in (USER, CLIENT_ID, IP):
            raise ApiError(ErrorCode.UNSUPPORTED_VERSION, f"There are no quotas by {kind}.")
        if component.match_type not in (EXACT, DEFAULT, ANY):
            raise ApiError(ErrorCode.INVALID_REQUEST, f"Unknown match type: {component.match_type}.")
        if (component.match_type == EXACT) is (match is None):
            raise ApiError(
                ErrorCode.INVALID_REQUEST, "An exact match needs a name, and other matches must not have one."
            )
        wanted[kind] = _ANY_NAME if component.match_type == ANY else match
    if IP in wanted and len(wanted) > 1:
        raise ApiError(ErrorCode.INVALID_REQUEST, "An IP address cannot be combined with a user or client id.")
    return wanted


def _matches(entity: QuotaEntity, wanted: Filter, *, is_strict: bool) -> bool:
    if is_strict and len(entity) != len(wanted):
        return False
    names = dict(entity)
    return all(kind in names and name in (_ANY_NAME, names[kind]) for kind, name in wanted.items())
