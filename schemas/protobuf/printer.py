"""Prints a .proto file exactly as Confluent's registry does, including whitespace.

The output must be identical, because registries that share a topic compare schemas as text.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from decimal import ROUND_HALF_EVEN, Context, Decimal
from typing import Literal

from schemas.limits import check_size
from schemas.protobuf.elements import (
    MAX_NUMBER,
    Block,
    Enum,
    Field,
    Message,
    Option,
    Range,
    Ranges,
    Scope,
    Service,
    Value,
    Word,
    inside,
)
from schemas.protobuf.names import Declaration, Unit, search_budget
from schemas.protobuf.tokens import ESCAPES

Style = Literal["plain", "normalized", "ignore_extensions"]

_ESCAPED = str.maketrans(
    {character: f"\\{letter}" for letter, character in ESCAPES.items()} | {c: f"\\{c}" for c in "\\'\""}
)
_WORD = re.compile(r"[\w.-]{1,100}(?:(?<=\d[eE])\+\d+)?", re.ASCII)
_OCTAL = re.compile(r"-?0[0-7]+")
_HEXADECIMAL = re.compile(r"-?0[xX][0-9a-fA-F]+")
_DECIMAL = re.compile(r"-?\d+\.?\d*(?:[eE][-+]?\d{1,3})?")
_CONTEXT = Context(prec=2_000, rounding=ROUND_HALF_EVEN)


def print_file(unit: Unit, style: Style = "plain") -> str:
    return _Printer(unit, style).file()


def print_type(declared: Declaration) -> str:
    """Returns the normalized text of a message or an enum."""
    return _Printer(declared.unit, "normalized").declaration(declared)


class _Printer:
    """Prints the elements of one .proto file. The methods return whole lines, each with its line break."""

    def __init__(self, unit: Unit, style: Style) -> None:
        self._unit = unit
        self._normalize = style == "normalized"
        self._normalizer = OptionNormalizer(unit)
        self._with_extensions = style != "ignore_extensions"

    def file(self) -> str:
        file, scope = self._unit.file, self._unit.file.package
        head = (
            f'syntax = "{file.syntax}";\n' if file.syntax and (file.syntax == "proto3" or not self._normalize) else ""
        )
        head += f"package {scope};\n" if scope else ""
        imports = [
            f"import {kind}{_quote(name)};\n"
            for kind, names in (("", file.imports), ("public ", file.public_imports))
            for name in (sorted(set(names)) if self._normalize else names)
        ]
        sections = [
            imports,
            self._statements(file.options, scope),
            self._types(file, scope),
            self._extends(file, scope),
            (self._service(each, scope) for each in file.services),
        ]
        return head + _join(f"\n{text}" for text in map(_join, sections) if text)

    def declaration(self, declared: Declaration) -> str:
        element = declared.element
        assert not isinstance(element, Field)
        if isinstance(element, Enum):
            return self._enum(element, declared.name)
        return self._message(f"message {element.name}", element, declared.name)

    def _types(self, owner: Scope, scope: str) -> Iterable[str]:
        for message in owner.messages:
            if not (self._normalize and message.is_map_entry()):
                yield self._message(f"message {message.name}", message, inside(scope, message.name))
        for enum in owner.enums:
            yield self._enum(enum, inside(scope, enum.name))

    def _message(self, head: str, message: Message, scope: str) -> str:
        oneofs = message.oneofs
        if self._normalize:
            oneofs = sorted(
                (each for each in oneofs if each.fields), key=lambda each: min(f.number for f in each.fields)
            )
        return _braces(
            head,
            self._ranges("reserved", message.reserved, scope),
            self._statements(message.options, scope),
            self._fields(message.fields, scope, groups=False),
            (self._block(f"oneof {each.name}", each, scope) for each in oneofs),
            self._fields(message.fields, scope, groups=True),
            self._ranges("extensions", message.extensions, scope) if self._with_extensions else (),
            self._extends(message, scope),
            self._types(message, scope),
        )

    def _block(self, head: str, block: Block, scope: str) -> str:
        fields, groups = (self._fields(block.fields, scope, groups) for groups in (False, True))
        return _braces(head, self._statements(block.options, scope), fields, groups)

    def _extends(self, owner: Scope, scope: str) -> Iterable[str]:
        extends = owner.extends if self._with_extensions else []
        if self._normalize:
            merged: dict[str, Block] = {}
            for extend in filter(lambda each: each.fields, extends):
                name = self._type(extend.name, scope)
                merged.setdefault(name, Block(name)).fields.extend(extend.fields)
            extends = list(merged.values())
        return (self._block(f"extend {each.name}", each, scope) for each in extends)

    def _fields(self, fields: list[Field], scope: str, groups: bool) -> Iterable[str]:
        for field in sorted(fields, key=lambda each: each.number) if self._normalize else fields:
            label = f"{field.label} " if field.label else ""
            if groups and field.group:
                yield self._message(
                    f"{label}group {field.type} = {field.number}", field.group, inside(scope, field.type)
                )
            elif not groups and not field.group:
                options = self._brackets([*field.options, *_pseudo_options(field)], scope)
                yield f"{self._label_and_type(label, field, scope)} {field.name} = {field.number}{options};\n"

    def _label_and_type(self, label: str, field: Field, scope: str) -> str:
        if field.key_type:
            return f"map<{field.key_type}, {self._type(field.type, scope)}>"
        declared = self._unit.type_of(field.type, scope) if self._normalize else None
        if declared and isinstance(declared.element, Message) and declared.element.is_map_entry():
            key, value = sorted(declared.element.fields, key=lambda each: each.number)
            target = declared.unit.type_of(value.type, declared.name)
            return f"map<{key.type}, {f'.{target.name}' if target else value.type}>"
        return label + self._type(field.type, scope)

    def _type(self, name: str, scope: str) -> str:
        declared = self._unit.type_of(name, scope) if self._normalize else None
        return f".{declared.name}" if declared else name

    def _enum(self, enum: Enum, scope: str) -> str:
        constants = sorted(enum.constants, key=lambda each: (each[1], each[0])) if self._normalize else enum.constants
        lines = [*self._ranges("reserved", enum.reserved, scope), *self._statements(enum.options, scope)]
        lines += [f"{name} = {number}{self._brackets(options, scope)};\n" for name, number, options in constants]
        return _braces(f"enum {enum.name}", lines)

    def _ranges(self, keyword: str, statements: list[Ranges], scope: str) -> Iterable[str]:
        if self._normalize:
            statements = [Ranges([value], each.options) for each in statements for value in each.values]
            statements.sort(key=lambda each: _order(each.values[0]))
        for each in statements:
            yield f"{keyword} {', '.join(map(self._range, each.values))}{self._brackets(each.options, scope)};\n"

    def _range(self, value: Range) -> str:
        if isinstance(value, str):
            return _quote(value)
        first, last = value
        if last is None or (self._normalize and first == last):
            return str(first)
        return f"{first} to {last if last < MAX_NUMBER else 'max'}"

    def _service(self, service: Service, scope: str) -> str:
        methods = []
        for method in service.methods:
            request, response = ("stream " * stream + self._type(name, scope) for name, stream in method.types)
            head = f"rpc {method.name} ({request}) returns ({response})"
            options = self._statements(method.options, scope)
            methods.append(f"{_braces(head, options)[:-1] if options else head};\n")
        return _braces(f"service {service.name}", self._statements(service.options, scope), methods)

    def _options(self, options: list[Option], scope: str) -> list[str]:
        if not self._with_extensions:
            options = [each for each in options if not each.is_custom or each.name.startswith("confluent.")]
        if self._normalize and options:
            options = self._normalizer.normalized(options, scope)
        return [_option(each) for each in options]

    def _statements(self, options: list[Option], scope: str) -> list[str]:
        return [f"option {each};\n" for each in self._options(options, scope)]

    def _brackets(self, options: list[Option], scope: str) -> str:
        texts = self._options(options, scope) if options else []
        return f" {_list(texts, compact=True)}" if texts else ""


def _pseudo_options(field: Field) -> Iterable[Option]:
    if field.default is not None:
        # Confluent's registry prints the default of bytes without quotes, too.
        is_word = field.type != "string" and _WORD.fullmatch(field.default)
        yield Option("default", Word(field.default) if is_word else field.default)
    if field.json_name is not None:
        yield Option("json_name", field.json_name)


def _order(value: Range) -> tuple[float, str]:
    return (float("inf"), value) if isinstance(value, str) else (value[0], "")


def _option(option: Option) -> str:
    name = ".".join([f"({option.name})" if option.is_custom else option.name, *option.path])
    if isinstance(option.value, list):
        return f"{name} = {_list([_value(each) for each in option.value], compact=True)}"
    return f"{name} = {_value(option.value)}"


def _value(value: Value) -> str:
    if isinstance(value, Word):
        return value.text
    if isinstance(value, str):
        return _quote(value)
    if isinstance(value, list):
        return _list([_value(each) for each in value], compact=False)
    return "{\n" + _indent(",\n".join([f"{key}: {_value(each)}" for key, each in value.items()])) + "}"


def _list(texts: list[str], compact: bool) -> str:
    return f"[{texts[0]}]" if compact and len(texts) == 1 else "[\n" + _indent(",\n".join(texts)) + "]"


def _quote(text: str) -> str:
    return f'"{text.translate(_ESCAPED)}"'


def _braces(head: str, *sections: Iterable[str]) -> str:
    return f"{head} {{" + "".join([f"\n{_indent(text)}" for text in map(_join, sections) if text]) + "}\n"


def _indent(text: str) -> str:
    check_size(len(text), "canonical form of the schema")
    return "  " + text.removesuffix("\n").replace("\n", "\n  ") + "\n" if text else ""


def _join(texts: Iterable[str]) -> str:
    """Concatenates pieces of output, and checks the size limit as they accumulate.

    Qualified names can make the output much longer than the input.
    """
    pieces = []
    size = 0
    for text in texts:
        size += len(text)
        check_size(size, "canonical form of the schema")
        pieces.append(text)
    return "".join(pieces)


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
                value = self._merge(same.pop().value, value, declared.element, declared.unit, home)
            same.append(Option(declared.name, value, is_custom=True))
        ordered = [option for name in sorted(by_name) for option in by_name[name]]
        return [option._replace(value=self._value(option.value, scope)) for option in ordered]

    def _merge(self, first: Value, second: Value, field: Field | None, unit: Unit, scope: str) -> Value:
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
            merged[key] = self._merge(first[key], second[key], fields.get(key), unit, scope)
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
    """Normalizes a numeric literal as Java's `DecimalFormat` does.

    The result is in base 10, has no exponent, and has at most three digits after the point.
    """
    if _OCTAL.fullmatch(text) or _HEXADECIMAL.fullmatch(text):
        return str(int(text, 8 if _OCTAL.fullmatch(text) else 16))
    if not _DECIMAL.fullmatch(text):
        return text
    digits = format(_CONTEXT.quantize(Decimal(text), Decimal("0.001")), "f").rstrip("0").rstrip(".")
    return digits if len(digits) < 400 else text
