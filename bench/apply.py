"""The requests and the time of `barnabas apply` for unchanged topics: `python -m bench.apply [COUNT ...]`."""

from __future__ import annotations

import argparse
import json
import sys
import tempfile
import time
from pathlib import Path
from unittest.mock import patch

from barnabas.testing import Broker
from client.connection import Connection
from tests.features.apply.support import Target


def measure(target: Target, count: int) -> dict[str, float]:
    text = "topics:\n" + "".join(f"  t{n}: {{partitions: 1, config: {{retention.ms: 60000}}}}\n" for n in range(count))
    assert target.apply(text).code == 0
    with patch.object(Connection, "ask", autospec=True, side_effect=Connection.ask) as ask:
        started_s = time.monotonic()
        assert target.apply(text)[:2] == (0, "")
    return {"topics": count, "requests": ask.call_count, "seconds": round(time.monotonic() - started_s, 2)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("counts", type=int, nargs="*", default=[20, 200, 2000])
    counts = parser.parse_args().counts
    with Broker() as broker, tempfile.TemporaryDirectory() as folder:
        for count in counts:
            sys.stdout.write(json.dumps(measure(Target(broker.bootstrap_servers, Path(folder)), count)) + "\n")


if __name__ == "__main__":
    main()
