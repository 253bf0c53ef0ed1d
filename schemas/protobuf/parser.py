"""Parses a .proto file into a syntax tree.

No library does this for Python: `protobuf` has no parser, and protoc is a separate program that needs the schema in a
file.
"""

from __future__ import annotations

from collections.abc import Iterator

from schemas.errors import shown
from schemas.limits import MAX_DEPTH, LimitExceededError, checked_name
from schemas.protobuf.elements import (
    MAX_NUMBER,
    SCALARS,
    Block,
    Enum,
    Field,
    File,
    Message,
    Method,
    Option,
    Range,
    Ranges,
    Scope,
    Service,
    Value,
    Word,
)
from schemas.protobuf.tokens import Tokens

# protoc stops at 32, and the library reads no descriptor with more than 100.
MAX_BRACES = MAX_DEPTH // 4
NO_EDITIONS = "editions are not supported; use the syntax proto2 or proto3"
_CLOSING = {"{": "}", "<": ">"}
_LABELS = ("optional", "required", "repeated")


def parse(text: str) -> File:
    return _Parser(text).file()


def check_braces(depth: int) -> None:
    if depth > MAX_BRACES:
        raise LimitExceededError(f"The schema is nested deeper than the limit of {MAX_BRACES} levels.")


class _Parser:
    def __init__(self, text: str) -> None:
        self._tokens = Tokens(text)
        self._file = File()
        self._depth = 0

    def file(self) -> File:
        tokens, file = self._tokens, self._file
        if tokens.text == "edition":
            tokens.refuse(NO_EDITIONS)
        if tokens.skip("syntax"):
            tokens.expect("=")
            file.syntax = tokens.string("the syntax in quotes")
            if file.syntax not in ("proto2", "proto3"):
                tokens.refuse(f"the syntax {shown(file.syntax)} is neither proto2 nor proto3")
            tokens.expect(";")
        while tokens.kind != "end":
            if tokens.skip("import"):
                self._import()
            elif not file.package and tokens.skip("package"):
                file.package = tokens.name("the name of the package")
                tokens.expect(";")
            elif tokens.skip("service"):
                file.services.append(self._service())
            elif not (tokens.skip(";") or self._declaration(file)):
                tokens.expected("a message, enum, service, extend, import or option")
        return file

    def _import(self) -> None:
        tokens = self._tokens
        imports = self._file.public_imports if tokens.skip("public") else self._file.imports
        tokens.skip("weak")
        imports.append(tokens.string("the name of a file in quotes"))
        tokens.expect(";")

    def _body(self, options: list[Option] | None = None) -> Iterator[None]:
        """Parses a block in braces, and yields before each statement that the caller must parse.

        It skips empty statements, and collects options into the list `options`, if one is given.
        """
        tokens = self._tokens
        tokens.expect("{")
        self._depth += 1
        check_braces(self._depth)
        while not tokens.skip("}"):
            if options is not None and tokens.skip("option"):
                options.append(self._option())
                tokens.expect(";")
            elif tokens.kind == "end":
                tokens.expected("'}'")
            elif not tokens.skip(";"):
                yield
        self._depth -= 1

    def _declaration(self, scope: Scope) -> bool:
        """Parses a message, enum, extend or option statement into `scope`.

        Returns False if the next statement is none of these.
        """
        tokens = self._tokens
        if tokens.skip("message"):
            scope.messages.append(self._message(tokens.word("the name of the message")))
        elif tokens.skip("enum"):
            scope.enums.append(self._enum())
        elif tokens.skip("extend"):
            name = tokens.name("the name of a message")
            scope.extends.append(Block(name, [self._field() for _ in self._body()]))
        elif tokens.skip("option"):
            scope.options.append(self._option())
            tokens.expect(";")
        else:
            return False
        return True

    def _message(self, name: str) -> Message:
        tokens, message = self._tokens, Message(name)
        for _ in self._body():
            if tokens.skip("oneof"):
                oneof = Block(tokens.word("the name of the oneof"))
                oneof.fields = [self._field(in_oneof=True) for _ in self._body(oneof.options)]
                message.oneofs.append(oneof)
            elif tokens.skip("reserved"):
                message.reserved.append(self._ranges(names=True))
            elif tokens.skip("extensions"):
                message.extensions.append(self._ranges(names=False))
            elif not self._declaration(message):
                message.fields.append(self._field())
        return message

    def _field(self, in_oneof: bool = False) -> Field:
        tokens = self._tokens
        line = tokens.line()
        label = next((each for each in _LABELS if tokens.skip_keyword(each)), None)
        field = Field(label, tokens.name("the type of a field"), "", 0, line=line)
        if field.type == "map" and tokens.skip("<"):
            field.key_type = tokens.word("the type of the map's keys")
            tokens.expect(",")
            field.type = tokens.name("the type of the map's values")
            tokens.expect(">")
        field.name = tokens.word("the name of a field")
        tokens.expect("=")
        field.number = tokens.integer(f"the number of the field {shown(field.name)}")
        if cause := self._fault_of(field, in_oneof):
            tokens.refuse(f"the field {shown(field.name)} {cause}")
        for option in self._options_in_brackets():
            value = option.value.text if isinstance(option.value, Word) else option.value
            if option.name in ("default", "json_name") and not option.is_custom and isinstance(value, str):
                setattr(field, option.name, value)
            else:
                field.options.append(option)
        if field.type == "group" and tokens.text == "{":
            field.type, field.name, field.group = field.name, field.name.lower(), self._message(field.name)
        else:
            tokens.expect(";")
        return field

    def _fault_of(self, field: Field, in_oneof: bool) -> str | None:
        is_proto3 = self._file.syntax == "proto3"
        if field.label and (in_oneof or field.key_type):
            return f"is {'in a oneof' if in_oneof else 'a map'}, so it cannot be {field.label}"
        if field.label == "required" and is_proto3:
            return "is required, which proto3 does not allow"
        if not (field.label or is_proto3 or in_oneof or field.key_type):
            return "must be optional, required or repeated, because the syntax is not proto3"
        if field.key_type and (field.key_type not in SCALARS or field.key_type in ("bytes", "float", "double")):
            return f"has keys of type {shown(field.key_type)}, but keys are integers, bool or string"
        return None

    def _enum(self) -> Enum:
        tokens = self._tokens
        enum = Enum(tokens.word("the name of the enum"))
        for _ in self._body(enum.options):
            if tokens.skip("reserved"):
                enum.reserved.append(self._ranges(names=True))
                continue
            name = tokens.word("the name of a constant")
            tokens.expect("=")
            enum.constants.append((name, tokens.integer(f"the number of {shown(name)}"), self._options_in_brackets()))
            tokens.expect(";")
        return enum

    def _ranges(self, names: bool) -> Ranges:
        tokens = self._tokens
        values: list[Range] = []
        while not values or tokens.skip(","):
            if names and tokens.kind == "string":
                values.append(tokens.string("a name"))
                continue
            first, last = tokens.integer("a number or a name in quotes" if names else "a number"), None
            if tokens.skip("to"):
                last = MAX_NUMBER if tokens.skip("max") else tokens.integer("a number or 'max'")
            values.append((first, last))
        ranges = Ranges(values, [] if names else self._options_in_brackets())
        tokens.expect(";")
        return ranges

    def _service(self) -> Service:
        tokens = self._tokens
        service = Service(tokens.word("the name of the service"))
        for _ in self._body(service.options):
            tokens.expect("rpc")
            method = Method(tokens.word("the name of the rpc"), [self._argument()])
            tokens.expect("returns")
            method.types.append(self._argument())
            if tokens.text == "{":
                for _ in self._body(method.options):
                    tokens.expected("an option")
            else:
                tokens.expect(";")
            service.methods.append(method)
        return service

    def _argument(self) -> tuple[str, bool]:
        self._tokens.expect("(")
        is_stream = self._tokens.skip_keyword("stream")
        name = self._tokens.name("the name of a message")
        self._tokens.expect(")")
        return name, is_stream

    def _options_in_brackets(self) -> list[Option]:
        options: list[Option] = []
        if self._tokens.skip("["):
            while not options or self._tokens.skip(","):
                options.append(self._option())
            self._tokens.expect("]")
        return options

    def _option(self) -> Option:
        tokens = self._tokens
        is_custom = tokens.skip("(")
        name = tokens.name("the name of an option")
        path: list[str] = []
        if is_custom:
            tokens.expect(")")
        while tokens.text.startswith("."):
            path += filter(None, tokens.name("the name of a field").split("."))
            if tokens.skip("("):
                path.append(f"({tokens.name('the name of an extension')})")
                tokens.expect(")")
            check_braces(len(path))
        tokens.expect("=")
        return Option(name, self._value(self._depth), is_custom, tuple(path))

    def _value(self, depth: int) -> Value:
        tokens = self._tokens
        check_braces(depth)
        if tokens.kind == "string":
            return tokens.string("a value")
        if tokens.text in _CLOSING:
            return self._entries(_CLOSING[tokens.take()], depth + 1)
        if not tokens.skip("["):
            return Word(tokens.signed_word("a value"))
        values = []
        while not tokens.skip("]"):
            values.append(self._value(depth + 1))
            if tokens.text != "]":
                tokens.expect(",")
        return values

    def _entries(self, end: str, depth: int) -> dict[str, Value]:
        """Parses an option's message value in Protobuf's text format. The values of a repeated key become a list."""
        tokens = self._tokens
        entries: dict[str, Value] = {}
        while not tokens.skip(end):
            if tokens.skip("["):
                key = tokens.name("the name of an extension")
                while tokens.skip("/"):  # The type URL of an Any.
                    key = checked_name(f"{key}/{tokens.name('the name of a message')}")
                key = f"[{key}]"
                tokens.expect("]")
            else:
                key = tokens.word(f"the name of a field or '{end}'")
            if tokens.text not in (*_CLOSING, "["):
                tokens.expect(":")
            value = self._value(depth)
            if key in entries:
                earlier = entries[key]
                earlier = entries[key] = earlier if isinstance(earlier, list) else [earlier]
                earlier += value if isinstance(value, list) else [value]
            else:
                entries[key] = value
            if not tokens.skip(","):
                tokens.skip(";")
        return entries
