"""Collects the types and extensions that .proto files declare, and resolves names through nested scopes."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from schemas.errors import InvalidSchemaError, MissingReferenceError, shown
from schemas.limits import Budget, check_definitions, checked_name
from schemas.protobuf.elements import MAX_NUMBER, SCALARS, Enum, Field, File, Message, Scope, inside

_MAX_STEPS = 300_000


@dataclass(frozen=True, eq=False, slots=True)
class Declaration:
    name: str
    element: Message | Enum | Field
    unit: Unit

    @property
    def local_name(self) -> str:
        return self.name.removeprefix(f"{self.unit.file.package}.")


class Unit:
    """A parsed .proto file with the names that it declares. `link` resolves the type names that the file uses."""

    def __init__(self, file: File, stored: bool) -> None:
        self.file = file
        self._stored = stored
        self.types: dict[str, Declaration] = {}
        self.extensions: dict[str, Declaration] = {}
        # By scope and by the name as it is written. A stored schema may lack some.
        self.used: dict[tuple[str, str], Declaration] = {}
        self._visible: VisibleNames | None = None
        self._declare(file, file.package)

    def type_of(self, name: str, scope: str) -> Declaration | None:
        return self.used.get((scope, name))

    def extension(self, name: str, scope: str, budget: Budget) -> Declaration | None:
        return _search(name, scope, self._visible.extension, budget) if self._visible else None

    def link(self, visible: VisibleNames) -> None:
        self._visible = visible
        budget = search_budget()
        for scope, name, user in self._uses():
            if name in SCALARS or (scope, name) in self.used:
                continue
            if found := _search(name, scope, visible.type, budget):
                self.used[scope, name] = found
            elif not self._stored:
                raise _unknown(name, user(), [each for each in self.imports() if not visible.has_file(each)])

    def needed(self) -> list[str]:
        """Returns the paths of the .proto files that this file depends on.

        The list has the imported files. If this file uses a type without importing it, the file that declares the type
        is listed too.
        """
        paths = [self._visible.path_of(each) for each in self.used.values() if each.unit is not self and self._visible]
        return list(dict.fromkeys([*self.imports(), *paths]))

    def imports(self) -> list[str]:
        return list(dict.fromkeys([*self.file.imports, *self.file.public_imports]))

    def _uses(self) -> Iterator[tuple[str, str, Callable[[], str]]]:
        """Yields (scope, type name, describe) for each place where the .proto file uses a type.

        `describe` is a function that returns a description of the place, for an error message.
        """
        package = self.file.package
        scopes: list[tuple[str, Scope]] = [(package, self.file)]
        scopes += [(name, each.element) for name, each in self.types.items() if isinstance(each.element, Message)]
        for scope, element in scopes:
            fields = [field for field, _ in element.all_fields()] if isinstance(element, Message) else []
            for field in fields + [each for extend in element.extends for each in extend.fields]:
                yield scope, field.type, lambda: _subject(field, scope)  # noqa: B023  # It is called at once.
            for extend in element.extends:
                yield scope, extend.name, lambda: "An 'extend'"
        for service in self.file.services:
            for method in service.methods:
                for name, _ in method.types:
                    yield package, name, lambda: f"The rpc {shown(method.name)}"  # noqa: B023

    def _declare(self, scope: Scope, prefix: str) -> None:
        extensions = [field for extend in scope.extends for field in extend.fields]
        groups = [field.group for field in extensions if field.group]
        if isinstance(scope, Message):
            groups += scope.groups()
            self._check_fields(scope, prefix)
        elements: list[Message | Enum] = [*scope.messages, *groups, *scope.enums]
        for element in elements:
            name = checked_name(inside(prefix, element.name))
            if name in self.types and not self._stored:
                raise InvalidSchemaError(f"The type {shown(name)} is defined twice.")
            self.types[name] = Declaration(name, element, self)
            check_definitions(len(self.types) + len(self.extensions))
            if isinstance(element, Message):
                self._declare(element, name)
        for field in extensions:
            name = checked_name(inside(prefix, field.name))
            self.extensions[name] = Declaration(name, field, self)

    def _check_fields(self, message: Message, name: str) -> None:
        taken: dict[int | str, Field] = {}
        for field, _ in () if self._stored else message.all_fields():
            if not 0 < field.number <= MAX_NUMBER:
                raise InvalidSchemaError(
                    f"{_subject(field, name)} has the number {field.number}, not one of 1 to {MAX_NUMBER:,}."
                )
            if (first := taken.setdefault(field.number, field)) is not field:
                raise InvalidSchemaError(
                    f"{_subject(field, name)} has the number {field.number}, as {shown(first.name)} has."
                )
            if taken.setdefault(field.name, field) is not field:
                raise InvalidSchemaError(f"{_subject(field, name)} is defined twice.")


class VisibleNames:
    """The types and extensions that a .proto file can refer to.

    As in Confluent's registry, they may be declared in any file that the schema references, not only in the files that
    this file imports.
    """

    def __init__(self, own: Unit, references: Mapping[str, Unit], known: Callable[[str], Mapping[str, Unit]]) -> None:
        self._files = references
        self._paths = {unit: path for path, unit in references.items()}
        self._known = known
        units = [*references.values(), own]
        self._types = {name: each for unit in units for name, each in unit.types.items()}
        self._extensions = {name: each for unit in units for name, each in unit.extensions.items()}

    def has_file(self, name: str) -> bool:
        return name in self._files or name in self._known(name.replace("/", "."))

    def path_of(self, declared: Declaration) -> str:
        if declared.unit in self._paths:
            return self._paths[declared.unit]
        return next(path for path, unit in self._known(declared.name).items() if declared.name in unit.types)

    def type(self, name: str) -> Declaration | None:
        if name in self._types:
            return self._types[name]
        return next((unit.types[name] for unit in self._known(name).values() if name in unit.types), None)

    def extension(self, name: str) -> Declaration | None:
        if name in self._extensions:
            return self._extensions[name]
        return next((unit.extensions[name] for unit in self._known(name).values() if name in unit.extensions), None)


def search_budget() -> Budget:
    return Budget(_MAX_STEPS, f"The names and options take more than the limit of {_MAX_STEPS:,} steps to resolve.")


def _search(name: str, scope: str, find: Callable[[str], Declaration | None], budget: Budget) -> Declaration | None:
    if name.startswith("."):
        return find(name[1:])
    while (found := find(inside(scope, name))) is None and scope:
        budget.spend()
        scope = scope.rpartition(".")[0]
    return found


def _subject(field: Field, scope: str) -> str:
    return f"The field {shown(field.name)} of {shown(scope)}" + (f" in line {field.line}" if field.line else "")


def _unknown(name: str, user: str, missing: list[str]) -> InvalidSchemaError:
    sentence = f"{user} uses the type {shown(name)}, which is not defined"
    if not missing:
        return InvalidSchemaError(f"{sentence}.")
    return MissingReferenceError(f"{sentence}; the import {shown(missing[0])} has no reference.", missing[0])
