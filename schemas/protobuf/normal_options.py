"""Options under `normalize=true`: with full names, sorted, and with the parts of one option merged."""

from __future__ import annotations

import re
from decimal import ROUND_HALF_EVEN, Context, Decimal

from schemas.protobuf.elements import Field, Message, Option, Value, Word
from schemas.protobuf.names import Unit, search_budget

_OCTAL = re.compile(r"-?0[0-7]+")
_HEXADECIMAL = re.compile(r"-?0[xX][0-9a-fA-F]+")
_DECIMAL = re.compile(r"-?\d+\.?\d*(?:[eE][-+]?\d{1,3})?")
_CONTEXT = Context(prec=2_000, rounding=ROUND_HALF_EVEN)


class OptionNormalizer:
    def __init__(self, unit: Unit) -> None:
        self._unit = unit
        self._budget = search_budget()

    def normalized(self, options: list[Option], scope: str) -> list[Option]:
        by_name: dict[str, list[Option]] = {}
        for option in options:
            declared = self._unit.extension(option.name, scope, self._budget) if option.is_custom else None
            if declared is None or not isinstance(declared.element, Field):
                by_name.setdefault(option.name, []).append(option)
                continue
            value = option.nested_value()
            same = by_name.setdefault(declared.name, [])
            if same and declared.element.label != "repeated":
                home = declared.name.rpartition(".")[0]
                value = self._merged(same.pop().value, value, declared.element, declared.unit, home)
            same.append(Option(declared.name, value, is_custom=True))
        ordered = [option for name in sorted(by_name) for option in by_name[name]]
        return [option._replace(value=self._value(option.value, scope)) for option in ordered]

    def _merged(self, first: Value, second: Value, field: Field | None, unit: Unit, scope: str) -> Value:
        if field is None or field.label == "repeated" or field.key_type:
            values = [each for value in (first, second) for each in (value if isinstance(value, list) else [value])]
            distinct = {repr(each): each for each in values}
            self._budget.spend(len(values) + sum(map(len, distinct)) // 32)
            return list(distinct.values())
        if not (isinstance(first, dict) and isinstance(second, dict)):
            return second
        owner = unit.type_of(field.type, scope)
        fields: dict[str, Field] = {}
        if owner and isinstance(owner.element, Message):
            fields, unit, scope = {each.name: each for each, _ in owner.element.all_fields()}, owner.unit, owner.name
        merged = first | second
        self._budget.spend((len(merged) + len(fields)) // 4)
        for key in first.keys() & second.keys():
            merged[key] = self._merged(first[key], second[key], fields.get(key), unit, scope)
        return merged

    def _value(self, value: Value, scope: str, nested: bool = False) -> Value:
        if isinstance(value, Word):
            return Word(_normal_number(value.text))
        if isinstance(value, list):
            values = [self._value(each, scope, nested=True) for each in value]
            return values[0] if nested and len(values) == 1 else values
        if isinstance(value, str):
            return value
        entries = {}
        for key, each in value.items():
            declared = self._unit.extension(key[1:-1], scope, self._budget) if key.startswith("[") else None
            if each != []:
                entries[f"[{declared.name}]" if declared else key] = self._value(each, scope, nested=True)
        return dict(sorted(entries.items()))


def _normal_number(text: str) -> str:
    """Decimal, without an exponent, and with three digits after the point at most: Java's `DecimalFormat`."""
    if _OCTAL.fullmatch(text) or _HEXADECIMAL.fullmatch(text):
        return str(int(text, 8 if _OCTAL.fullmatch(text) else 16))
    if not _DECIMAL.fullmatch(text):
        return text
    digits = format(_CONTEXT.quantize(Decimal(text), Decimal("0.001")), "f").rstrip("0").rstrip(".")
    return digits if len(digits) < 400 else text
