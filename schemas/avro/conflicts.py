"""Detects Avro type names that have several different definitions in a schema and its references.

For example, two referenced schemas may each define a record `Address`, with the fields in a different order. A client
keeps only one definition for each name: Java keeps the first that it meets, and confluent-kafka the last. Avro's
encoding contains no field names, so these two clients can decode the same bytes to different values. This module has
the checks that reject such a value.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from schemas.avro.decoder import Decoder
from schemas.avro.encoder import Encoder, Form
from schemas.avro.parser import is_same
from schemas.avro.types import Type
from schemas.errors import InvalidValueError, describe_conflict
from schemas.limits import LIMIT_ERRORS

_UNREADABLE = object()


class Conflicts:
    def __init__(self, root: Type, named: Iterable[Type]) -> None:
        definitions: dict[str, list[Type]] = {}
        for each in named:
            definitions.setdefault(each.name, []).append(each)
        encoder = Encoder(Form.PLAIN)
        self._root, self._own = root, Decoder(encoder)
        self._decoders = {
            name: [Decoder(encoder, override=each) for each in types]
            for name, types in definitions.items()
            if not all(is_same(types[0], each) for each in types)
        }
        self.names = list(self._decoders)

    def check_written(self, data: bytes) -> None:
        """Checks that newly encoded bytes mean the same to every client. Raises InvalidValueError otherwise.

        The schema's references may define one type name in several ways. `data` must decode to the same value with each
        of these definitions.
        """
        own = self._read(self._own, data)
        for name, decoders in self._decoders.items():
            if any(self._read(each, data) != own for each in decoders):
                raise InvalidValueError(f"Clients would read another value. {describe_conflict(name)}")

    def check_read(self, data: bytes) -> None:
        """Checks that Barnabas decodes `data` to the same value as at least one client would. Raises InvalidValueError
        otherwise.

        The schema's references may have several different definitions of one type name. A client picks one definition,
        and uses it wherever the name occurs. To imitate all such clients, this method decodes `data` once with each
        definition.

        A definition that cannot decode `data` is ignored. If none of a name's definitions can decode `data`, the check
        passes for that name.
        """
        own = self._read(self._own, data)
        for name, decoders in self._decoders.items():
            values = [value for each in decoders if (value := self._read(each, data)) is not _UNREADABLE]
            if values and own not in values:
                raise InvalidValueError(f"The value is ambiguous. {describe_conflict(name)}")

    def _read(self, decoder: Decoder, data: bytes) -> Any:
        try:
            return decoder.decode(self._root, data)
        except (InvalidValueError, *LIMIT_ERRORS):
            return _UNREADABLE
