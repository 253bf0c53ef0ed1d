"""`barnabas schema copy`: shows what would be copied between two registries, and then copies it.

`commands/schemas/copying.py` plans and makes the copy.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterator
from typing import Final

from client.errors import ClientError
from client.schemas.access import access_of
from client.schemas.registry import Registry
from commands.arguments import output_format
from commands.connecting.connection import client_properties
from commands.schemas.copying import IMPORT, SchemaCopy
from commands.schemas.locator import open_registry, with_remedy
from commands.terminal.rows import Column, Row, cell_text, note, show, warn
from common.escaping import escape
from common.exits import OK
from common.listing import some_of
from common.quantities import pluralize

_COLUMNS: Final = (
    Column("subject"),
    Column("version", is_number=True),
    Column("id", is_number=True),
    Column("change", is_message=True),
)


def run(options: argparse.Namespace) -> int:
    # The source gets only its own credentials, never those of the destination.
    access = access_of(client_properties(*filter(None, [options.from_config])))
    with Registry(options.source, access) as source, open_registry(options, is_dry_run=options.dry_run) as destination:
        if source.url == destination.url:
            raise ClientError(f"{source.url} is the destination too: name another with --schema-registry")
        copy = SchemaCopy(source, destination)
        if copy.conflicts:
            heading = (
                f"Nothing was copied to {destination.url}, because of {pluralize(len(copy.conflicts), 'conflict')}:"
            )
            raise ClientError("\n  ".join([heading, *map(escape, copy.conflicts)]))
        if importing := [subject for subject, mode in copy.modes.items() if mode == IMPORT]:
            warn(
                f"the mode of {some_of(importing)} is already {IMPORT} and stays so, which makes producers fail to "
                f"register schemas; if a killed copy has left it, send DELETE to {destination.url}/mode/SUBJECT"
            )
        _copy(copy, options, source.url, destination.url)
    differences = copy.differences()
    if differences and not options.allow_partial:
        heading = f"The destination differs from the source in {pluralize(len(differences), 'way')}:"
        lines = "\n  ".join([heading, *map(escape, differences)])
        raise ClientError(f"{lines}\nIf no application depends on that, add --allow-partial.")
    warn(*differences)
    return OK


def _copy(copy: SchemaCopy, options: argparse.Namespace, source: str, destination: str) -> None:
    form, rows = output_format(options), list(_rows(copy))
    if not rows:
        count = pluralize(len(copy.source.versions), "version")
        note(f"Nothing to copy: {source} has {count}, and {destination} lacks none.", form)
        return
    show(rows, _COLUMNS, form)
    if options.dry_run:
        note("There are no conflicts. Nothing was changed.", form)
        return
    try:
        copy.apply()
    except ClientError as error:
        raise ClientError(f"The copy is incomplete, and can be run again. {with_remedy(error)}") from None
    note(f"Copied {pluralize(len(copy.imports), 'version')} to {destination}.", form)


def _rows(copy: SchemaCopy) -> Iterator[Row]:
    for change, keys in (("copy", copy.imports), ("soft-delete", copy.deletions)):
        for key in sorted(keys):
            yield {**key._asdict(), "id": copy.source.versions[key].id, "change": change}
    for scope, settings in copy.settings.items():
        yield {"subject": scope, "version": None, "id": None, "change": f"set {cell_text(settings)}"}
