"""Quotas of clients. Counterpart: `Admin.describeClientQuotas`, `Admin.alterClientQuotas`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from client.client import CONTROLLER, Client
from client.errors import check
from protocol.messages.alter_client_quotas import AlterClientQuotasRequest, AlterClientQuotasResponse
from protocol.messages.describe_client_quotas import DescribeClientQuotasRequest, DescribeClientQuotasResponse

EXACT: Final = 0
DEFAULT: Final = 1
ANY: Final = 2

type Entity = Mapping[str, str | None]
"""The entity that a quota applies to, as a map from entity type (user, client-id or ip) to name.

A name of None means the default entity of that type.
"""


class AnyName:
    """A wildcard in a quota filter, which matches every name of an entity type."""


ANYONE: Final = AnyName()


def describe_quotas(
    client: Client, wanted: Mapping[str, str | AnyName | None], *, is_strict: bool = True
) -> list[tuple[dict[str, str | None], dict[str, float]]]:
    """Returns each entity that matches `wanted`, with its quotas.

    With `is_strict`, an entity is left out if it has an entity type that `wanted` does not name. For example, asking
    only for a user then omits the quotas for combinations of that user and a client id.
    """
    components = [
        DescribeClientQuotasRequest.ComponentData(
            entity_type=kind,
            match_type=ANY if isinstance(name, AnyName) else DEFAULT if name is None else EXACT,
            match=name if isinstance(name, str) else None,
        )
        for kind, name in wanted.items()
    ]
    request = DescribeClientQuotasRequest(components=components, strict=is_strict)

    def attempt() -> DescribeClientQuotasResponse:
        response = client.ask(request, DescribeClientQuotasResponse)
        check(response.error_code, response.error_message, "describe-configs")
        return response

    return [
        (
            {part.entity_type: part.entity_name for part in each.entity},
            {quota.key: quota.value for quota in each.values},
        )
        for each in client.retry(attempt).entries or ()
    ]


def alter_quotas(
    client: Client,
    entity: Entity,
    changes: Mapping[str, float],
    deletions: Iterable[str] = (),
    *,
    validate_only: bool = False,
) -> None:
    """Sets some quotas of an entity, and removes others."""
    operations = [AlterClientQuotasRequest.OpData(key=key, value=value) for key, value in changes.items()]
    operations += [AlterClientQuotasRequest.OpData(key=key, remove=True) for key in deletions]
    parts = [AlterClientQuotasRequest.EntityData(entity_type=kind, entity_name=name) for kind, name in entity.items()]
    request = AlterClientQuotasRequest(
        entries=[AlterClientQuotasRequest.EntryData(entity=parts, ops=operations)], validate_only=validate_only
    )

    def attempt() -> None:
        for each in client.ask(request, AlterClientQuotasResponse, CONTROLLER).entries:
            check(each.error_code, each.error_message, "alter-configs")

    client.retry(attempt)
