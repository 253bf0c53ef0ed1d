"""Writes or reads JSON records through the REST proxy's API v2, and prints their number.

python -m bench.commands.rest_client PORT write|read TOPIC FILE
"""

from __future__ import annotations

import sys
from http.client import HTTPConnection
from pathlib import Path
from typing import Final

RECORDS_PER_REQUEST: Final = 500
EMPTY_POLLS_MAX: Final = 30
_V2: Final = "application/vnd.kafka.v2+json"
_JSON_V2: Final = "application/vnd.kafka.json.v2+json"


def ask(proxy: HTTPConnection, method: str, path: str, body: bytes | None = None, kind: str = _V2) -> bytes:
    proxy.request(method, path, body, {"Content-Type": kind, "Accept": _JSON_V2 if method == "GET" else _V2})
    response = proxy.getresponse()
    text = response.read()
    if response.status >= 300:
        sys.exit(f"{method} {path}: {response.status} {text[:500]!r}")
    return text


def write(proxy: HTTPConnection, topic: str, values: list[bytes]) -> int:
    count = 0
    for start in range(0, len(values), RECORDS_PER_REQUEST):
        records = b",".join(b'{"value":%b}' % each for each in values[start : start + RECORDS_PER_REQUEST])
        count += ask(proxy, "POST", f"/topics/{topic}", b'{"records":[%b]}' % records, _JSON_V2).count(b'"offset"')
    return count


def read(proxy: HTTPConnection, topic: str, values: list[bytes]) -> int:
    consumer, count, empty_polls = "/consumers/rest/instances/one", 0, 0
    ask(proxy, "POST", "/consumers/rest", b'{"name":"one","format":"json","auto.offset.reset":"earliest"}')
    ask(proxy, "POST", f"{consumer}/subscription", b'{"topics":["%b"]}' % topic.encode())
    while count < len(values) and empty_polls < EMPTY_POLLS_MAX:
        found = ask(proxy, "GET", f"{consumer}/records").count(b'"offset"')
        count, empty_polls = count + found, empty_polls + (not found)
    ask(proxy, "DELETE", consumer)
    return count


def main() -> None:
    port, action, topic, file = sys.argv[1:]
    run = {"write": write, "read": read}[action]
    count = run(HTTPConnection("127.0.0.1", int(port), timeout=60), topic, Path(file).read_bytes().splitlines())
    sys.stdout.write(f"{count} records\n")


if __name__ == "__main__":
    main()
