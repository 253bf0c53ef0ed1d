"""`barnabas apply` and `barnabas export`: a cluster's topics, users and schemas as one file."""

from __future__ import annotations

import argparse
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from client.errors import ClientError, with_remedy
from commands.arguments import add_cluster, add_common, add_yes, client_of, output_format, usage_error
from commands.schemas.locator import add_registry, has_registry, open_registry
from commands.terminal.questions import confirm
from commands.terminal.rows import Column, note, show, warn
from common.escaping import escape_lines
from common.exits import FAILED, OK
from common.listing import some_of

JSON_SCHEMA: Final = Path(__file__).parents[1] / "cluster_file" / "schema.json"
_COLUMNS: Final = (
    *map(Column, ("kind", "name", "action")),
    Column("old", "from", min_width=10),
    Column("new", "to", min_width=10),
    Column("risk", is_message=True),
)


def add_apply(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("file", metavar="FILE", nargs="?", help="a YAML file; - for standard input")
    parser.add_argument(
        "--dry-run", action="store_true", help="only print the differences; exit with 1 if there are any"
    )
    parser.add_argument("--update-passwords", action="store_true", help="also set the passwords of existing users")
    parser.add_argument("--json-schema", action="store_true", help="print the JSON Schema of the file, for editors")
    add_yes(parser)
    add_common(parser)
    add_registry(parser)
    parser.set_defaults(run=_run_apply, parser=parser)


def add_export(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--no-schemas", action="store_true", help="do not contact a schema registry")
    parser.add_argument(
        "--no-topics", action="store_true", help="leave out the topics, their schemas and the cluster's settings"
    )
    parser.add_argument(
        "--allow-partial", action="store_true", help="exit with 0 even if parts of the cluster cannot be read"
    )
    add_cluster(parser)
    add_registry(parser)
    parser.set_defaults(run=_run_export, parser=parser)


def _run_apply(options: argparse.Namespace) -> int:
    from commands.cluster_file.declarations import read_declarations
    from commands.cluster_file.deletions import list_rows, predict_changes
    from commands.cluster_file.plan import Applier

    if options.json_schema:
        sys.stdout.write(JSON_SCHEMA.read_text())
        return OK
    if options.file is None:
        usage_error(options, "name a FILE; `barnabas export` writes one")
    wanted, form = read_declarations(options.file), output_format(options)
    with ExitStack() as stack:
        client = stack.enter_context(client_of(options))
        registry = stack.enter_context(open_registry(options, is_dry_run=options.dry_run)) if wanted.subjects else None
        applier = Applier(client, registry, wanted)
        plan = applier.plan(updates_passwords=options.update_passwords)
        is_reviewed = not plan.problems and (options.dry_run or not options.yes)
        deletions = predict_changes(client, plan.changes) if is_reviewed else None
        if plan.changes:
            show(list_rows(plan.changes, deletions), _COLUMNS, form)
        for sentence in deletions.describe() if deletions else ():
            note(sentence, form)
        sys.stdout.flush()
        warn(*plan.warnings, *plan.skipped, *plan.undeclared)
        plan.warnings.clear()
        for problem in plan.problems:
            print(f"barnabas: {escape_lines(problem)}", file=sys.stderr)
        if plan.problems:
            raise ClientError("Nothing was changed.")
        if not plan.changes and plan.skipped:
            note("The rest of the file is applied.", form)
        elif not plan.changes:
            note(
                "The cluster has everything in the file, and more."
                if plan.undeclared
                else "The cluster matches the file.",
                form,
            )
        if options.dry_run or not plan.changes:
            return FAILED if plan.changes else OK
        if risky := [f"{each} ({each.risk})" for each in plan.changes if each.risk]:
            confirm(f"Apply all changes, including {some_of(risky)}?", options.yes)
        try:
            applier.apply(plan)
        except ClientError as error:
            raise ClientError(f"The file is only partly applied; run this again. {with_remedy(error)}") from None
    warn(*plan.warnings)
    note(f"Applied {len(plan.changes)} {'change' if len(plan.changes) == 1 else 'changes'}.", form)
    return OK


def _run_export(options: argparse.Namespace) -> int:
    from commands.cluster_file.export import Exporter
    from commands.cluster_file.omissions import Omissions

    omissions = Omissions()
    with ExitStack() as stack:
        client, registry = stack.enter_context(client_of(options)), None
        client.retry(client.view)
        try:
            if not (options.no_schemas or options.no_topics):
                with ExitStack() as probing:
                    probed = probing.enter_context(open_registry(options, is_dry_run=True))
                    probed.level()
                    stack.enter_context(probing.pop_all())
                    registry = probed
        except ClientError as error:
            omissions.add(f"any schemas. {error}", is_unread=has_registry(options, client))
        text = Exporter(client, registry, omissions).export(with_topics=not options.no_topics)
    sys.stdout.write(text)
    warn(*omissions.lines())
    if omissions.is_partial and not options.allow_partial:
        raise ClientError(
            "The export is incomplete, because parts of the cluster could not be read. To accept that, add "
            "--allow-partial."
        )
    return OK
