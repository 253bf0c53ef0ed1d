"""The table of extensions is complete, and released bytes stay."""

import importlib
import pkgutil
import re
from pathlib import Path

from docs.generators.extensions_document import DOCUMENT, extensions_document
from protocol import extensions
from protocol.apis import PRIVATE_CALL
from protocol.extensions.full_directories import set_full_directories
from protocol.extensions.node_status import REMOTE_CALLS, STATUSES
from protocol.extensions.tags import Tag
from protocol.extensions.voter_conditions import set_conditions
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from protocol.messages.fetch import FetchRequest

ROOT = Path(extensions.__file__).parents[2]


def test_the_table_has_exactly_the_names_of_the_package():
    names = {str(int(each)) for each in (*Tag, PRIVATE_CALL)}
    for each in pkgutil.iter_modules(extensions.__path__):
        module = importlib.import_module(f"{extensions.__name__}.{each.name}")
        own = (getattr(module, name) for name in module.__annotations__ if not name.startswith("_"))
        names |= {value for value in own if isinstance(value, str)}
    written_by_hand = DOCUMENT.read_text().partition("## Statuses")[0]
    rows = [line.split("|") for line in written_by_hand.splitlines() if line[:2] == "| "]
    listed = {name.partition("*")[0] for row in rows for name in re.findall("`(.*?)`", row[2])}
    assert listed == names - {each.key for each in (*STATUSES, *REMOTE_CALLS)}


def test_the_table_of_statuses_is_current():
    assert DOCUMENT.read_text() == extensions_document(), "run `make docs`"
    assert all(f"| `{each.key}" in DOCUMENT.read_text() for each in STATUSES)


def test_no_other_package_defines_tagged_fields():
    packages = ("admin", "broker", "client", "commands", "raft", "restore", "storage")
    sources = [path for package in packages for path in (ROOT / package).rglob("*.py")]
    assert sources
    # A frequent request may check that it has no tags at all, which saves a call.
    is_used = re.compile(r"unknown_tagged_fields(?! and |:\n)").search
    assert [path for path in sources if is_used(path.read_text())] == []


def test_released_tags_keep_their_bytes():
    heartbeat, fetch = BrokerHeartbeatRequest(), FetchRequest()
    set_full_directories(heartbeat, [b"b" * 16, b"a" * 16])
    set_conditions(fetch, (Tag.DISK_FULL, Tag.CERTIFICATE_EXPIRED))
    assert heartbeat.unknown_tagged_fields == {10_000: b"a" * 16 + b"b" * 16}
    assert fetch.unknown_tagged_fields == {10_000: b"", 10_001: b""}
