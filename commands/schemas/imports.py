"""Checks and registers the files that a .proto file imports.

As with Confluent's serializers, each file's subject is its import path.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from client.errors import ClientError
from client.schemas.registry import DEPTH_MAX, PROTOBUF, Definition, Reference, Registry, context_prefix
from commands.schemas.files import read_schema
from commands.schemas.subjects import check_locally, live_versions, parse_versions, prefix_errors, register
from common.escaping import escape
from common.paths import is_regular_file

if TYPE_CHECKING:
    from schemas import Schema


class CheckedImports(NamedTuple):
    schema: Schema
    definition: Definition | None
    """The schema's definition with its references, or None if an import is not registered yet."""
    reasons: list[str]
    """The reasons why imported files are incompatible with the earlier schema versions in their subjects."""


def require_references(file: str, definition: Definition) -> None:
    """Raises ClientError if a .proto file imports other files, but `definition` lists no schema references for those
    files.

    The registry would misleadingly report such a schema as incompatible.
    """
    from schemas import InvalidSchemaError, MissingReferenceError, parse

    if definition.schema_type == PROTOBUF and not definition.references:
        try:
            parse(PROTOBUF, definition.schema)
        except MissingReferenceError as error:
            raise ClientError(f"{file}: {error} Give its folder with -I, or its subject with --reference") from None
        except InvalidSchemaError:
            pass  # The registry decides about other faults.


class ImportRegistrar:
    def __init__(self, registry: Registry, folders: Sequence[str], subject: str, given: Sequence[Reference]) -> None:
        """Prepares to register the files that a .proto file imports.

        The files are searched for in `folders`, and registered in the same registry context as `subject`. `given` has
        the references that the user supplied. An import that has such a reference is fetched from the registry instead
        of being read from a file.
        """
        self._registry = registry
        self._folders = folders
        self._context = context_prefix(subject)
        self._references = {each.name: each for each in given}
        self._parsed: dict[str, Schema] = {}
        self._files: dict[str, tuple[str, Definition, Schema]] = {}
        """The file name, definition and parsed schema of each imported file, by import path, dependencies first."""

    def register_imports(self, file: str, definition: Definition, *, normalize: bool) -> Definition:
        """Registers the files that a .proto file imports, and returns the .proto file's definition with references to
        them.

        If an imported file is missing or invalid, the error is raised before any file is registered.
        """
        schema = self._parse(file, definition, ())
        for path, (name, imported, parsed) in self._files.items():
            self._references[path] = self._register(path, name, self._with_references(imported, parsed), normalize)
        return self._with_references(definition, schema)

    def check_imports(self, file: str, definition: Definition) -> CheckedImports:
        """Finds out what `register_imports` would do, and changes nothing."""
        registry, schema, reasons = self._registry, self._parse(file, definition, ()), []
        for path, (name, imported, parsed) in self._files.items():
            subject, known = self._context + path, self._if_registered(imported, parsed)
            with prefix_errors(name):
                version = registry.look_up(subject, known) if known else None
            if version:
                self._references[path] = Reference(path, path, version.version)
            else:
                earlier = parse_versions(registry, subject, live_versions(registry, subject))
                reasons += [f"{name}: {each}" for each in check_locally(registry, subject, parsed, earlier)]
        return CheckedImports(schema, self._if_registered(definition, schema), reasons)

    def _if_registered(self, definition: Definition, schema: Schema) -> Definition | None:
        return self._with_references(definition, schema) if self._references.keys() >= set(schema.imports) else None

    def _parse(self, file: str, definition: Definition, importers: tuple[str, ...]) -> Schema:
        from schemas import InvalidSchemaError, parse

        if definition.schema_type != PROTOBUF:
            raise ClientError(f"{file}: only a .proto file has imports; name other references with --reference")
        try:
            paths = parse(PROTOBUF, definition.schema, stored=True).imports
            return parse(PROTOBUF, definition.schema, {each: self._import(each, file, importers) for each in paths})
        except InvalidSchemaError as error:
            raise ClientError(f"{file}: {error}") from None

    def _import(self, path: str, importer: str, importers: tuple[str, ...]) -> Schema:
        if path in importers or len(importers) >= DEPTH_MAX:
            chain = " -> ".join((*importers, path)[-5:])
            raise ClientError(escape(f"The imports form a cycle, or a chain of more than {DEPTH_MAX}: {chain}"))
        if path in self._parsed:
            return self._parsed[path]
        if (given := self._references.get(path)) is not None:
            subject = given.subject if context_prefix(given.subject) else self._context + given.subject
            version = self._registry.version(subject, given.version)
            schema = self._registry.parsed(version, version.subject)
        else:
            file = self._find(path, importer)
            definition = read_schema(file, PROTOBUF)
            schema = self._parse(file, definition, (*importers, path))
            self._files[path] = (file, definition, schema)
        return self._parsed.setdefault(path, schema)

    def _find(self, path: str, importer: str) -> str:
        if path.startswith("/") or ".." in PurePosixPath(path).parts or not path.isprintable():
            raise ClientError(f"{importer} imports {path!r}, which is not a path inside a folder")
        try:
            found = next(filter(is_regular_file, (Path(folder, path) for folder in self._folders)), None)
        except OSError as error:
            raise ClientError(f"{importer} imports {error.filename}, which cannot be read: {error.strerror}") from None
        if found is None:
            raise ClientError(f"{importer} imports {path!r}, which is not in {' or '.join(self._folders)}")
        return str(found)

    def _with_references(self, definition: Definition, schema: Schema) -> Definition:
        return msgspec.structs.replace(definition, references=tuple(self._references[each] for each in schema.imports))

    def _register(self, path: str, file: str, definition: Definition, normalize: bool) -> Reference:
        subject = self._context + path
        with prefix_errors(file):
            version = self._registry.look_up(subject, definition, normalize=normalize)
        if version is None:
            schema_id = register(self._registry, subject, definition, file, normalize=normalize)
            print(escape(f"Registered {file} under {subject} with id {schema_id}."), file=sys.stderr)
            version = self._registry.look_up(subject, definition, normalize=normalize) or self._registry.version(
                subject
            )
        return Reference(path, path, version.version)
