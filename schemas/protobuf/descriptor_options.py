"""Converts Protobuf options between the syntax tree of a .proto file and a descriptor.

Protobuf's built-in options are converted. Confluent's custom `*_meta` options are converted too, because they hold the
tags (labels such as PII) that serializers look for on fields. Other custom options are dropped, as in Confluent's
registry.
"""

from __future__ import annotations

from contextlib import suppress
from functools import cache
from typing import Any

from google.protobuf import descriptor_pool, message_factory
from google.protobuf.descriptor import FieldDescriptor

from schemas.protobuf.elements import Option, Value, Word
from schemas.protobuf.names import Unit, VisibleNames
from schemas.protobuf.parser import parse
from schemas.protobuf.well_known import META_MESSAGES, META_NUMBER, META_OPTIONS, known

# Confluent's registry omits these from its canonical form.
_UNPRINTED = {"lazy", "unverified_lazy", "weak", "message_set_wire_format", "deprecated_legacy_json_field_conflicts"}
_NEVER = {"uninterpreted_option"}


@cache
def _meta_holder() -> Any:
    """Returns a Protobuf message class for decoding and encoding Confluent's `*_meta` options.

    Confluent declares an option's `params` as a map, but a Protobuf map does not keep the order of its entries. So this
    class declares `params` as a list of key-value pairs, which has the same encoding.
    """
    from schemas.protobuf.to_descriptor import to_descriptor

    messages = META_MESSAGES.replace("map<string, string>", "repeated Pair")
    messages += f"message Pair {{ string key = 1; string value = 2; }} message Holder {{ Meta meta = {META_NUMBER}; }}"
    unit = Unit(parse(f'syntax = "proto3"; {messages}'), stored=False)
    unit.link(VisibleNames(unit, {}, known))
    pool = descriptor_pool.DescriptorPool()
    pool.Add(to_descriptor(unit, "holder.proto", []))
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Holder"))


def read_options(element: Any) -> list[Option]:
    if not element.HasField("options"):
        return []
    given = element.options
    entries = _entries(given)
    options = [
        Option(field.name, each)
        for field in given.DESCRIPTOR.fields
        if field.name in entries and field.name not in _UNPRINTED | _NEVER
        for each in _as_list(entries[field.name])
    ]
    if name := META_OPTIONS.get(given.DESCRIPTOR.name):
        meta = _entries(_meta_holder().FromString(given.SerializePartialToString()).meta)
        if meta:
            options.append(Option(f"confluent.{name}", _in_confluents_order(meta), is_custom=True))
    return options


def _in_confluents_order(meta: dict[str, Any]) -> dict[str, Any]:
    """Orders the fields within each entry of a meta option's `params`, as Confluent's registry prints them.

    Each entry has two fields, named `key` and `value`. The field `key` normally comes first. In the entries for
    `precision` and `scale`, the field `value` comes first.
    """
    for index, pair in enumerate(meta.get("params", ())):
        keys = ("value", "key") if pair.get("key") in ("precision", "scale") else ("key", "value")
        meta["params"][index] = {key: pair.get(key, "") for key in keys}
    return meta


def _entries(message: Any) -> dict[str, Any]:
    return {field.name: _value(field, value) for field, value in message.ListFields() if not field.is_extension}


def _value(field: Any, value: Any) -> Value:
    if hasattr(value, "append"):
        return [_value(field, each) for each in value]
    if field.message_type:
        return _entries(value)
    if field.enum_type:
        return Word(field.enum_type.values_by_number[value].name)
    if isinstance(value, bytes):
        return value.decode(errors="replace")
    return value if isinstance(value, str) else Word(str(value).lower())


def write_options(element: Any, options: list[Option]) -> None:
    """Copies options from the syntax tree of a .proto file to a descriptor element, such as a field.

    An option with an invalid value is skipped rather than reported, because such an option does not affect how records
    are encoded.
    """
    for option in options:
        value = option.nested_value()
        meta = META_OPTIONS.get(element.options.DESCRIPTOR.name)
        if option.is_custom and option.name.removeprefix(".").removeprefix("confluent.") == meta:
            holder = _meta_holder()()
            _set(holder, "meta", value)
            element.options.MergeFromString(holder.SerializeToString())
        elif not option.is_custom and option.name not in {"features", *_NEVER}:
            # Features belong to editions, and the descriptor is proto2 or proto3.
            _set(element.options, option.name, value)


def _set(message: Any, name: str, value: Value) -> None:
    field = message.DESCRIPTOR.fields_by_name.get(name)
    for each in _as_list(value) if field else ():
        target = getattr(message, name)
        with suppress(TypeError, ValueError, KeyError):
            if field.message_type and isinstance(each, dict):
                inner = target.add() if hasattr(target, "add") else target
                for key, entry in each.items():
                    _set(inner, key, entry)
            elif not field.message_type and hasattr(target, "append"):
                target.append(_scalar(field, each))
            elif not field.message_type:
                setattr(message, name, _scalar(field, each))


def _scalar(field: Any, value: Value) -> Any:
    if not isinstance(value, Word):
        return value
    if field.enum_type:
        return field.enum_type.values_by_name[value.text].number
    return {"true": True, "false": False}[value.text] if field.type == FieldDescriptor.TYPE_BOOL else int(value.text, 0)


def _as_list(value: Value) -> list[Value]:
    return value if isinstance(value, list) else [value]
