"""The servers of a comparison: this checkout, its control, and the peers that `--peer` names."""

from __future__ import annotations

import argparse
import compileall
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from barnabas.__main__ import PACKAGES
from bench.comparison import BARNABAS, CONTROL, KAFKA, PREVIOUS
from bench.pages import ROOT
from tests.support.releases import PREVIOUS_RELEASE, build_checkout

NONE: Final = "none"

Checkouts = dict[str, Path | None]
"""By the name of a server. Apache Kafka has no checkout."""


def parse_peer(text: str) -> str:
    if text in (KAFKA, PREVIOUS, CONTROL, NONE):
        return text
    if not Path(text, "broker").is_dir():
        raise argparse.ArgumentTypeError(f"{text} is not a checkout of Barnabas")
    return str(Path(text).resolve())


def add_peer_option(parser: argparse.ArgumentParser, default: str = KAFKA) -> None:
    parser.add_argument(
        "--peer",
        nargs="+",
        type=parse_peer,
        default=[default],
        help="any of kafka, previous (the previous release) and directories of other checkouts; "
        f"or control, for only the second copy of this checkout; or none, without that too (default: {default})",
    )


def prepare_checkouts(peers: Sequence[str]) -> Checkouts:
    """Builds the previous release if it is among the peers and not cached yet."""
    checkouts: Checkouts = {BARNABAS: ROOT}
    for peer in peers:
        if peer != NONE:
            checkouts[CONTROL] = ROOT
        if peer == KAFKA:
            checkouts[KAFKA] = None
        elif peer == PREVIOUS:
            checkouts[PREVIOUS] = build_checkout(PREVIOUS_RELEASE)
        elif peer not in (CONTROL, NONE):
            checkouts[f"peer{len(checkouts) - 1}"] = Path(peer)
    # A process that has to compile its modules starts later and keeps more memory.
    for checkout in filter(None, set(checkouts.values())):
        for package in PACKAGES:
            if (checkout / package).is_dir():
                compileall.compile_dir(checkout / package, quiet=1)
    return checkouts


def program_of(checkout: Path) -> tuple[str, ...]:
    """Returns the checkout's `barnabas` command, with the Python and the libraries of this environment."""
    return sys.executable, "-P", str(checkout / "barnabas/__main__.py")
