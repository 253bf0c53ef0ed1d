"""Programs that repeatedly kill nodes, chosen from a random seed, until they are told to stop."""

from __future__ import annotations

import argparse
import random
import signal
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


def say(text: str) -> None:
    sys.stdout.write(f"{time.strftime('%H:%M:%S')} {text}\n")
    sys.stdout.flush()


def parser_of_kills(documentation: str | None, kills: int) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=documentation, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kills", type=int, default=kills)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="default: a random one")
    return parser


@contextmanager
def directory_of_run(name: str, seed: int, given: Path | None = None) -> Iterator[Path]:
    """The given directory or a new one. After a failure it is kept, and printed with the seed."""
    say(f"{name}, seed {seed}")
    directory = given or Path(tempfile.mkdtemp(prefix=f"barnabas-{name}-"))
    try:
        yield directory
    except BaseException:
        say(f"{name}, seed {seed}: data and logs are left in {directory}")
        raise


def signals_to_end() -> list[int]:
    """Returns a list that SIGINT and SIGTERM go into from now on."""
    received: list[int] = []
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda signal_number, _: received.append(signal_number))
    return received
