"""`barnabas schema`: the subjects of any Schema Registry."""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Iterator
from typing import Final

import msgspec

from client.errors import ClientError
from client.name_matching import did_you_mean, is_pattern, match_names
from client.schemas.errors import RegistryRefusedError, UnusableSchemaError
from client.schemas.registry import LATEST, PROTOBUF, Definition, Reference, Registry
from commands.arguments import Actions, Run, add_action, add_actions, add_names, output_format, usage_error
from commands.client.attempts import Attempts
from commands.schemas.files import read_schema
from commands.schemas.imports import ImportRegistrar, require_references
from commands.schemas.locator import add_registry, open_registry
from commands.schemas.options import add_type, number
from commands.schemas.subjects import (
    check,
    check_locally,
    is_stored_normalized,
    live_versions,
    parse_versions,
    prefix_errors,
    register,
    version_of,
)
from commands.terminal.questions import confirm, describe_names
from commands.terminal.rows import Column, OutputMode, Row, show, show_details
from common.escaping import escape, escape_lines
from common.exits import FAILED, OK

LEVELS: Final = (
    *("BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE"),
    *("FULL", "FULL_TRANSITIVE", "NONE"),
)
_NAMES: Final = "a name, or a pattern such as 'order*'"
_SUBJECT: Final = "the subject; that of a topic's values is TOPIC-value"


def add(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    add_registry(parser)

    listing = _action(actions, "list", _run_list, "list subjects with their latest versions")
    add_names(listing, "subject", f"{_NAMES} (default: all)", count="*")
    listing.add_argument("--versions", action="store_true", help="list all versions")
    listing.add_argument("--deleted", action="store_true", help="list all versions, including soft-deleted ones")

    show = _action(actions, "show", _run_show, "show a schema")
    add_names(show, "subject", _SUBJECT, count="?", name="subject")
    show.add_argument("--version", type=number, metavar="N", help="this version (default: the latest)")
    show.add_argument("--id", type=number, metavar="N", help="the schema of this id, instead of a subject's")
    show.add_argument("--text", action="store_true", help="print only the schema text")

    register = _action(actions, "register", _run_register, "register a schema as the next version of a subject")
    check = _action(actions, "check", _run_check, "check whether a subject would accept a schema")
    for each in (register, check):
        add_names(each, "subject", _SUBJECT, name="subject")
        each.add_argument("file", metavar="FILE", help="Avro, JSON Schema or Protobuf; - for standard input")
        add_type(each)
        each.add_argument(
            "-r",
            "--reference",
            type=_parse_reference,
            action="append",
            default=[],
            metavar="NAME=SUBJECT[:VERSION]",
            help="a type or file that the schema refers to (repeatable)",
        )
    register.add_argument(
        "--normalize", action="store_true", help="normalize the schema, so that property order is ignored"
    )
    for each, verb in (register, "register"), (check, "check"):
        each.add_argument(
            "-I",
            "--imports",
            action="append",
            default=[],
            metavar="FOLDER",
            help=f"also {verb} the files that a .proto file imports from this folder, under their paths (repeatable)",
        )
    check.add_argument(
        "--version", type=number, metavar="N", help="against this version; default: those that the level requires"
    )

    delete = _action(actions, "delete", _run_delete, "delete subjects, or one version", asks=True)
    add_names(delete, "subject", _NAMES, count="+")
    delete.add_argument("--version", type=number, metavar="N", help="only this version")
    delete.add_argument("--permanent", action="store_true", help="also delete the ids: records become unreadable")

    level = _action(actions, "level", _run_level, "show or change the compatibility level")
    add_names(level, "subject", f"{_NAMES}; without one, the registry's default", count="*")
    change = level.add_mutually_exclusive_group()
    change.add_argument("--set", type=_parse_level, choices=LEVELS, metavar="LEVEL", help=", ".join(LEVELS))
    change.add_argument("--unset", action="store_true", help="reset to the default")

    copy = _action(actions, "copy", _run_copy, "copy all schemas from another registry, with their ids and versions")
    copy.add_argument("--from", dest="source", metavar="URL", required=True, help="the registry to read")
    copy.add_argument("--from-config", metavar="FILE", help="client properties with its credentials and trust store")
    copy.add_argument("--dry-run", action="store_true", help="show the plan and any conflicts, and change nothing")
    copy.add_argument("--allow-partial", action="store_true", help="exit with 0 even if GUIDs or associations differ")


def _run_copy(options: argparse.Namespace) -> int:
    from commands.client import schema_copy

    return schema_copy.run(options)


def _action(actions: Actions, name: str, run: Run, text: str, *, asks: bool = False) -> argparse.ArgumentParser:
    parser = add_action(actions, name, run, text, asks=asks)
    add_registry(parser, is_again=True)
    return parser


def _parse_level(text: str) -> str:
    return text.upper().replace("-", "_")


def _parse_reference(text: str) -> tuple[str, str, int | None]:
    found = re.fullmatch(r"([^=]+)=(.+?)(?::(\d{1,9}))?", text, re.ASCII)
    if found is None:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a reference: write it as NAME=SUBJECT or NAME=SUBJECT:VERSION"
        )
    return found[1], found[2], None if found[3] is None else int(found[3])


_COLUMNS = (Column("subject"), Column("version", is_number=True), Column("id", is_number=True), Column("type"))


def _run_list(options: argparse.Namespace) -> int:
    from common.read_ahead import read_ahead

    with open_registry(options) as registry:
        subjects = match_names(options.names, set(registry.subjects(deleted=options.deleted)), "subject")
        found = read_ahead(lambda subject: list(_version_rows(registry, subject, options)), subjects)
        rows = (row for of_subject in found for row in of_subject)
        show(rows, (*_COLUMNS, Column("deleted")) if options.deleted else _COLUMNS, output_format(options))
    return OK


def _version_rows(registry: Registry, subject: str, options: argparse.Namespace) -> Iterator[Row]:
    try:
        has_all = options.versions or options.deleted
        live = set(live_versions(registry, subject)) if options.deleted else None
        for version in registry.versions(subject, deleted=options.deleted) if has_all else [LATEST]:
            found = registry.version(subject, version, deleted=options.deleted)
            row = {"subject": subject, "version": found.version, "id": found.id, "type": found.schema_type}
            yield row if live is None else {**row, "deleted": found.version not in live}
    except RegistryRefusedError as error:
        if error.status != 404:  # A 404 means that it has just been deleted.
            raise


_REFERENCES = (Column("name", "reference", min_width=16), Column("subject"), Column("version", is_number=True))


def _run_show(options: argparse.Namespace) -> int:
    if (options.subject is None) == (options.id is None) or (options.id and options.version):
        usage_error(options, "name either a SUBJECT, with or without --version, or an --id")
    with open_registry(options) as registry:
        facts: dict[str, object]
        if options.id is None:
            version = version_of(registry, options.subject, options.version or LATEST, deleted=bool(options.version))
            found: Definition = version
            facts = {"subject": version.subject, "version": version.version, "id": version.id}
        else:
            found = registry.definition(options.id)
            places = [f"{subject}:{version}" for subject, version in registry.places(options.id)]
            facts = {"id": options.id, "versions": places}
    form = output_format(options)
    if not options.text:
        # These are the registry's own names, so `register` reads the object back.
        thing = {
            **facts,
            "schemaType": found.schema_type,
            "references": list(msgspec.to_builtins(found.references or ())),
        }
        columns = [*map(Column, facts), Column("schemaType", "type")]
        show_details([{**thing, "schema": found.schema}], columns, {"references": _REFERENCES}, form)
    if options.text or form is OutputMode.TABLE:
        text = _format_schema(found)
        print(("" if options.text else "\n") + (escape_lines(text.expandtabs()) if sys.stdout.isatty() else text))
    return OK


def _format_schema(definition: Definition) -> str:
    if definition.schema_type != PROTOBUF:
        try:
            return msgspec.json.format(definition.schema)
        except msgspec.DecodeError, RecursionError:
            pass
    return definition.schema.rstrip("\n")


def _run_register(options: argparse.Namespace) -> int:
    subject = options.subject
    with open_registry(options) as registry:
        definition = _read_definition(registry, options)
        if options.imports:
            registrar = ImportRegistrar(registry, options.imports, subject, definition.references or ())
            definition = registrar.register_imports(options.file, definition, normalize=options.normalize)
        before = live_versions(registry, subject)
        normalize = options.normalize or is_stored_normalized(registry, subject, definition, options.file)
        schema_id = register(registry, subject, definition, options.file, normalize=normalize)
        found = registry.look_up(subject, definition, normalize=normalize)
    version = None if found is None else found.version
    row = {"subject": subject, "version": version, "id": schema_id, "type": definition.schema_type}
    result = "unchanged" if version in before else "registered"
    show([{**row, "result": result}], (*_COLUMNS, Column("result")), output_format(options))
    return OK


def _read_definition(registry: Registry, options: argparse.Namespace) -> Definition:
    """Reads the schema file named on the command line, and adds the schema references given with --reference."""
    definition = read_schema(options.file, options.type)
    references = {each.name: each for each in definition.references or ()}
    for name, subject, version in options.reference:
        references[name] = Reference(name, subject, version_of(registry, subject, version or LATEST).version)
    return msgspec.structs.replace(definition, references=tuple(references.values()))


def _run_check(options: argparse.Namespace) -> int:
    """Runs `barnabas schema check`. The exit code is 1 if the schema is not compatible with the subject."""
    subject, form = options.subject, output_format(options)
    with open_registry(options) as registry:
        if options.version is not None:
            version_of(registry, subject, options.version)
        is_new = not live_versions(registry, subject)
        hint = did_you_mean(subject, registry.subjects()) if is_new and form is OutputMode.TABLE else ""
        is_compatible, reasons = _check_compatibility(registry, options, is_new=is_new)
    if form is OutputMode.TABLE:
        verdict = "compatible with" if is_compatible else "not compatible with"
        text = (
            f"is valid, and {subject} has no version yet{hint}"
            if is_new and is_compatible
            else f"is {verdict} {subject}"
        )
        print(escape(f"{options.file} {text}"), *(f"  {escape(each)}" for each in reasons), sep="\n")
    else:
        show([{"subject": subject, "compatible": is_compatible, "is_new": is_new, "reasons": reasons}], (), form)
    return OK if is_compatible else FAILED


def _check_compatibility(registry: Registry, options: argparse.Namespace, *, is_new: bool) -> tuple[bool, list[str]]:
    definition = _read_definition(registry, options)
    if options.imports:
        subject = options.subject
        registrar = ImportRegistrar(registry, options.imports, subject, definition.references or ())
        schema, known, reasons = registrar.check_imports(options.file, definition)
        if known is None:
            versions = [options.version] if options.version else live_versions(registry, subject)
            reasons = reasons + check_locally(registry, subject, schema, parse_versions(registry, subject, versions))
            return not reasons, reasons
        definition = known
    require_references(options.file, definition)
    if not is_new:
        with prefix_errors(options.file):
            verdict = check(registry, options.subject, definition, options.version)
        return verdict.is_compatible, [] if verdict.is_compatible else verdict.reasons
    try:  # Registries disagree about a subject without versions.
        registry.parsed(definition, options.subject, is_new=True)
    except UnusableSchemaError as error:
        raise ClientError(f"{options.file}: {error}") from None
    return True, []


def _run_delete(options: argparse.Namespace) -> int:
    attempts = Attempts()
    rows: list[Row] = []
    result = "deleted permanently" if options.permanent else "deleted"
    with open_registry(options) as registry:
        names = match_names(options.names, set(registry.subjects(deleted=options.permanent)), "subject")
        if options.version:
            registry.map_by_key(
                lambda name: version_of(registry, name, options.version, deleted=options.permanent), names
            )
        versions = f"version {options.version}" if options.version else "all versions"
        loss = " permanently, so that records with such a schema may become unreadable" if options.permanent else ""
        confirm(f"Delete {versions} of {describe_names(names, 'subject')}{loss}?", options.yes)
        for name in names:
            try:
                rows.append({"subject": name, "versions": _delete(registry, name, options), "result": result})
            except RegistryRefusedError as error:
                attempts.fail(name, error)
    show(rows, (Column("subject"), Column("versions", min_width=10), Column("result")), output_format(options))
    return attempts.code


def _delete(registry: Registry, name: str, options: argparse.Namespace) -> list[int]:
    def delete(*, permanent: bool) -> list[int]:
        if options.version is None:
            return registry.delete_subject(name, permanent=permanent)
        return [registry.delete_version(name, options.version, permanent=permanent)]

    if options.permanent:
        live = live_versions(registry, name)
        if live and options.version in (None, *live):
            delete(permanent=False)  # A registry allows a permanent deletion only after a soft one.
    return delete(permanent=options.permanent)


def _unset_level(registry: Registry, subject: str | None) -> bool:
    """Removes a subject's own compatibility level, and returns whether the subject had one."""
    if registry.level(subject) is None:
        return False
    registry.unset_level(subject)
    return True


def _run_level(options: argparse.Namespace) -> int:
    from common.read_ahead import read_ahead

    with open_registry(options) as registry:
        names: list[str | None] = [*_match_subjects(registry, options.names)] or [None]
        if options.set:
            registry.map_by_key(lambda name: registry.set_level(options.set, name), names)
        elif options.unset:
            for name, had_level in zip(
                names, read_ahead(lambda name: _unset_level(registry, name), names), strict=True
            ):
                if not had_level:
                    print(escape(f"The subject {name} had no level of its own"), file=sys.stderr)
        default = registry.level()
        levels = registry.map_by_key(lambda name: name and registry.level(name), names)
        rows = [_level_row(name, levels[name], default) for name in names]
    show(rows, (Column("subject"), Column("level"), Column("source")), output_format(options))
    return OK


def _match_subjects(registry: Registry, wanted: list[str]) -> list[str]:
    """Returns the subjects that match the names and patterns in `wanted`.

    A name that the registry does not list is returned too, with a note on standard error. The registry lists only
    subjects with a version, but a subject without one can still have a compatibility level.
    """
    if not wanted:
        return []
    known = set(registry.subjects())
    new = [name for name in wanted if name not in known and not is_pattern(name)]
    for name in new:
        print(escape(f"The subject {name} has no version yet{did_you_mean(name, known)}"), file=sys.stderr)
    return match_names(wanted, known.union(new), "subject")


def _level_row(subject: str | None, own: str | None, default: str | None) -> Row:
    return {"subject": subject, "level": own or default, "source": "subject" if own else "registry"}
