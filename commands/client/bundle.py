"""`barnabas bundle`: writes a support archive with diagnostics and without secrets."""

from __future__ import annotations

import argparse
import os
import sys
import time
from functools import partial
from pathlib import Path

from client.errors import ClientError
from commands.arguments import add_common, output_format
from commands.client.doctor import add_nodes, gather, settings_for
from commands.terminal.rows import Column, show
from common.escaping import escape
from common.exits import OK
from common.interrupts import cleanup_on_interrupt


def add(parser: argparse.ArgumentParser) -> None:
    add_common(parser)
    add_nodes(parser)
    parser.add_argument("-o", "--output", type=Path, metavar="FILE", help="the file to write (default: a new name)")
    parser.add_argument(
        "--log", type=Path, action="append", default=[], metavar="FILE", help="the log of a node (repeatable)"
    )
    parser.add_argument(
        "--properties",
        type=Path,
        action="append",
        default=[],
        metavar="FILE",
        help="the properties of a node (repeatable)",
    )
    parser.set_defaults(run=run)


def run(options: argparse.Namespace) -> int:
    from admin.diagnosis.bundle import Bundle, fill_bundle
    from admin.diagnosis.redaction import Redactor

    redactor = Redactor()
    if options.command_config is not None:
        from commands.connecting.connection import read_properties

        redactor.learn(read_properties(options.command_config))
    path = options.output or Path(time.strftime("barnabas-bundle-%Y%m%d-%H%M%S.tar.gz"))
    collector = gather(options)
    try:
        # Only the owner may read it, and an existing file is never overwritten.
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    except OSError as error:
        raise ClientError(f"{path} cannot be written: {error.strerror}") from error
    remove = partial(path.unlink, missing_ok=True)
    try:
        with open(descriptor, "wb") as archive, cleanup_on_interrupt(remove):
            bundle = Bundle(archive, redactor, time.time())
            fill_bundle(bundle, collector, settings_for(options), options.log, options.properties)
            bundle.close()
    except BaseException:
        remove()
        raise
    rows = ({"file": name, "bytes": size, "what": what} for name, size, what in bundle.contents)
    show(rows, (Column("file"), Column("bytes", is_number=True), Column("what", min_width=16)), output_format(options))
    for each in bundle.missing:
        print(f"missing: {escape(each)}", file=sys.stderr)
    print(
        f"{escape(str(path))} was written. It contains no secrets, but does contain the names of topics, groups, "
        "clients and hosts.",
        file=sys.stderr,
    )
    return OK
