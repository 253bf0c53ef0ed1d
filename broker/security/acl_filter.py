"""Matches ACLs against the filters of DescribeAcls and DeleteAcls. Counterpart: AclBindingFilter,
ResourcePatternFilter."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Mapping
from operator import itemgetter
from typing import Final, NamedTuple

from broker.environment.time_slicing import portions
from broker.metadata.image import Acl
from protocol.acls import ANY, WILDCARD, PatternType
from protocol.ids import Uuid
from protocol.messages.delete_acls import DeleteAclsRequest
from protocol.messages.describe_acls import DescribeAclsRequest

_TYPE, _NAME, _PATTERN, _PRINCIPAL, _HOST, _OPERATION, _PERMISSION = map(itemgetter, range(7))
"""Getters for the fields of an `Acl`. They use indexes, which are faster than names. That matters because a filter may
scan 100,000 ACLs.
"""

ACLS_AT_ONCE: Final = 200
FEW: Final = 5

type Entry = tuple[Uuid, Acl]
type FilterRequest = DescribeAclsRequest | DeleteAclsRequest.DeleteAclsFilter


class AclFilter(NamedTuple):
    """The filter of a DescribeAcls or DeleteAcls request. A field that is None or ANY matches everything."""

    resource_type: int
    name: str | None
    pattern_type: int
    principal: str | None
    host: str | None
    operation: int
    permission_type: int

    @classmethod
    def of(cls, requested: FilterRequest) -> AclFilter:
        return cls(
            requested.resource_type_filter,
            requested.resource_name_filter,
            requested.pattern_type_filter,
            requested.principal_filter,
            requested.host_filter,
            requested.operation,
            requested.permission_type,
        )

    def select(self, acls: Iterable[Entry]) -> list[Entry]:
        found = list(acls)
        if self.name is not None:
            found = self._filter_by_name(found, self.name)
        elif self.pattern_type not in (ANY, PatternType.MATCH):
            found = [item for item in found if _PATTERN(item[1]) == self.pattern_type]
        for field, wanted in (
            (_PRINCIPAL, self.principal),
            (_HOST, self.host),
            (_TYPE, None if self.resource_type == ANY else self.resource_type),
            (_OPERATION, None if self.operation == ANY else self.operation),
            (_PERMISSION, None if self.permission_type == ANY else self.permission_type),
        ):
            if wanted is not None:
                found = [item for item in found if field(item[1]) == wanted]
        return found

    def _filter_by_name(self, found: list[Entry], name: str) -> list[Entry]:
        if self.pattern_type != PatternType.MATCH:
            found = [item for item in found if _NAME(item[1]) == name]
            if self.pattern_type == ANY:
                return found
            return [item for item in found if _PATTERN(item[1]) == self.pattern_type]
        return [
            item
            for item in found
            if (
                name.startswith(_NAME(item[1]))
                and (_PATTERN(item[1]) == PatternType.PREFIXED or _NAME(item[1]) == name)
            )
            or (_NAME(item[1]) == WILDCARD and _PATTERN(item[1]) == PatternType.LITERAL)
        ]


class FilteredAcls:
    """Finds the ACLs that match each filter of a request, in short steps that do not block the event loop.

    If there are many filters, the ACLs are first indexed by resource name or principal.
    """

    def __init__(self, acls: Mapping[Uuid, Acl], filters: int) -> None:
        """Prepares to search `acls`. `filters` is the number of filters in the request. For only a few filters,
        scanning the ACLs is faster than indexing them.
        """
        self._acls = acls
        self._is_sorted = filters > FEW
        self._by_name: dict[str, list[Entry]] | None = None
        self._by_principal: dict[str, list[Entry]] | None = None

    def select(self, wanted: AclFilter) -> Generator[None, None, list[Entry]]:
        if self._is_sorted and wanted.name is not None:
            if self._by_name is None:
                self._by_name = yield from self._by(_NAME)
            names = [wanted.name]
            if wanted.pattern_type == PatternType.MATCH:
                names = [WILDCARD, *(wanted.name[:end] for end in range(1, len(wanted.name) + 1))]
            return wanted.select(item for name in dict.fromkeys(names) for item in self._by_name.get(name, ()))
        if self._is_sorted and wanted.principal is not None:
            if self._by_principal is None:
                self._by_principal = yield from self._by(_PRINCIPAL)
            return wanted.select(self._by_principal.get(wanted.principal, ()))
        found: list[Entry] = []
        for some in portions(self._acls.items(), ACLS_AT_ONCE):
            found += wanted.select(some)
            yield
        return found

    def _by(self, field: Callable[[Acl], str]) -> Generator[None, None, dict[str, list[Entry]]]:
        found: dict[str, list[Entry]] = {}
        for some in portions(self._acls.items(), ACLS_AT_ONCE):
            for item in some:
                found.setdefault(field(item[1]), []).append(item)
            yield
        return found
