"""The CPU time of Avro decoding and encoding, as a multiple of fastavro's. The goal is at most 1.5.

    python -m bench.avro [--rounds N]

Both libraries convert the same records between bytes and Python values, in alternating rounds. Ours have text for
decimals and times, and fastavro's have Decimal and datetime. Figures are medians of the rounds.
"""

from __future__ import annotations

import argparse
import io
import json
import statistics
import sys
import time
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from decimal import Decimal
from random import Random
from typing import Any, Final

import fastavro

from schemas import parse

GOAL: Final = 1.5
RECORDS: Final = 500


def _record(name: str, /, **fields: Any) -> dict[str, Any]:
    return {"type": "record", "name": name, "fields": [{"name": key, "type": each} for key, each in fields.items()]}


_MONEY: Final = {"type": "bytes", "logicalType": "decimal", "precision": 18, "scale": 2}
_TIME: Final = {"type": "long", "logicalType": "timestamp-millis"}
_STATE: Final = {"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]}
_ITEMS: Final = {"type": "array", "items": _record("Item", sku="string", count="int", price=_MONEY)}
_TAGS: Final = {"type": "map", "values": "string"}

CASES: Final[dict[str, tuple[Any, Callable[[Random], Any]]]] = {
    "3 fields": (
        _record("User", id="long", name="string", active="boolean"),
        lambda random: {"id": random.getrandbits(30), "name": f"user-{random.random()}", "active": True},
    ),
    "24 nullable fields": (
        _record("Row", **{f"f{n}": ["null", ("string", "long", "double")[n % 3]] for n in range(24)}),
        lambda random: {
            f"f{n}": None if random.random() < 0.2 else (f"text-{n}", random.getrandbits(20), random.random())[n % 3]
            for n in range(24)
        },
    ),
    "an order with decimals": (
        _record("Order", id="long", at=_TIME, state=_STATE, note=["null", "string"], items=_ITEMS, tags=_TAGS),
        lambda random: {
            "id": random.getrandbits(40),
            "at": datetime.fromtimestamp(random.getrandbits(31), UTC),
            "state": "PAID",
            "note": random.choice([None, "ring twice"]),
            "items": [
                {"sku": f"sku-{n}", "count": n, "price": Decimal(random.getrandbits(16)) / 100} for n in range(4)
            ],
            "tags": {"shop": "north", "channel": "web"},
        },
    ),
}


def _cpu_us(convert: Callable[[Any], object], items: Sequence[Any]) -> float:
    start = time.process_time()
    for each in items:
        convert(each)
    return (time.process_time() - start) / len(items) * 1e6


def _measure(name: str, rounds: int) -> bool:
    node, draw = CASES[name]
    ours, theirs, random = parse("AVRO", json.dumps(node)), fastavro.parse_schema(node), Random(1)

    def write(value: Any) -> bytes:
        stream = io.BytesIO()
        fastavro.schemaless_writer(stream, theirs, value)
        return stream.getvalue()

    their_values = [draw(random) for _ in range(RECORDS)]
    data = list(map(write, their_values))
    our_values = list(map(ours.decode, data))
    assert list(map(ours.encode, our_values)) == data
    tasks = {
        "decode": ((ours.decode, data), (lambda each: fastavro.schemaless_reader(io.BytesIO(each), theirs), data)),
        "encode": ((ours.encode, our_values), (write, their_values)),
    }
    ratios = []
    for task, (first, second) in tasks.items():
        times = [(_cpu_us(*first), _cpu_us(*second)) for _ in range(rounds)]
        ratios.append(statistics.median(own / other for own, other in times))
        own, other = map(statistics.median, zip(*times, strict=True))
        sys.stdout.write(f"| {name} | {task} | {own:.1f} | {other:.1f} | {ratios[-1]:.2f} |\n")
    return max(ratios) <= GOAL


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=21)
    rounds = parser.parse_args().rounds
    sys.stdout.write("| record | task | Barnabas, µs | fastavro, µs | ratio |\n|---|---|---|---|---|\n")
    reached = [_measure(name, rounds) for name in CASES]
    return 0 if all(reached) else 1


if __name__ == "__main__":
    sys.exit(main())
