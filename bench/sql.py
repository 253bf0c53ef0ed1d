"""CPU time and memory of `barnabas sql` for a GROUP BY, beside kcat piped into DuckDB.

python -m bench.sql [--records 2000000] [--rounds 3]
"""

from __future__ import annotations

import argparse
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.support.librdkafka import create_topic
from tests.support.node import running_node

QUERY = "select customer.city, count(*) as orders, sum(qty) as qty from {} group by 1 order by 1"
PIPED = """
import duckdb, sys
for row, in duckdb.execute("set enable_progress_bar = false").execute(sys.argv[1]).fetchall():
    print(row)
"""
BLOCK = 100_000


def fill(bootstrap: str, count: int) -> None:
    draw = random.Random(1)
    orders = (
        {
            "id": 1_000_000 + index,
            "customer": {"name": f"user-{draw.randrange(10**5)}", "city": f"city-{draw.randrange(50)}"},
            "qty": draw.randrange(9),
            "total": draw.randrange(10**5) / 100,
        }
        for index in range(BLOCK)
    )
    block = "".join(f"{json.dumps(each)}\n" for each in orders).encode()
    create_topic(bootstrap, "orders", 4)
    for _ in range(count // BLOCK):
        subprocess.run(["kcat", "-P", "-b", bootstrap, "-t", "orders"], input=block, check=True)


def measure(script: str, *arguments: str) -> tuple[float, int, bytes]:
    """Returns the CPU seconds of a shell pipeline, the peak megabytes of its largest process, and its output."""
    with subprocess.Popen(["sh", "-c", script, sys.executable, *arguments], stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    assert status == 0
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss // 1024, output


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--records", type=int, default=2_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory, running_node(Path(directory)) as node:
        fill(node.bootstrap, options.records)
        piped = "select to_json(r) from ({}) r".format(QUERY.format("read_json('/dev/stdin')"))
        ratios = []
        for _ in range(options.rounds):
            ours = measure('"$0" -m barnabas sql -b "$1" "$2"', node.bootstrap, QUERY.format("orders"))
            theirs = measure('kcat -C -eq -b "$1" -t orders | "$0" -c "$2" "$3"', node.bootstrap, PIPED, piped)
            assert ours[2] == theirs[2] != b""
            ratios.append(ours[0] / theirs[0])
            sys.stdout.write(f"sql {ours[0]:.2f} s, {ours[1]} MB; kcat and DuckDB {theirs[0]:.2f} s, {theirs[1]} MB\n")
        sys.stdout.write(f"median ratio of CPU time: {statistics.median(ratios):.2f}\n")


if __name__ == "__main__":
    main()
