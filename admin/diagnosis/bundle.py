"""Collects the contents of a support bundle. Each file in the bundle has its own function here. Everything passes
through the `Redactor`.

The records in user topics are never read. Contents that grow with the cluster have size limits. The bundle's table of
contents notes each limit that was reached.
"""

from __future__ import annotations

import gzip
import io
import json
import os
import platform
import tarfile
import time
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import batched, product
from pathlib import Path
from textwrap import indent
from typing import Any, BinaryIO, Final

import msgspec

from admin.diagnosis.broker_clients import reachable
from admin.diagnosis.collector import SnapshotCollector
from admin.diagnosis.findings import findings
from admin.diagnosis.node_pages import NodePage, get
from admin.diagnosis.redaction import Redactor
from admin.diagnosis.series_csv import format_csv
from admin.diagnosis.snapshot import Broker, Outcome
from admin.diagnosis.unstable_groups import states_of
from client.addresses import Address
from client.any_group import find_group, positions_of
from client.client import Client
from client.configs import BROKER, DEFAULT, TOPIC, Resource, describe_configs
from client.errors import ClientError, name_of
from client.log_dirs import describe_log_dirs
from client.series import ask_series, with_series_access
from client.settings import Settings
from client.transactions import list_transactions
from common.quantities import pluralize
from common.version import __version__
from config.definition import ConfigError
from config.property_file import read_properties
from config.text_file import decode_text
from protocol.apis import APIS
from protocol.extensions.series_call import MINUTES, POINTS_KEPT, QUARTERS, ReadSeries, SeriesReply

TOPICS_AT_ONCE: Final = 500
GROUPS_MAX: Final = 500
LOG_BYTES_MAX: Final = 32 << 20
"""The maximum number of bytes that a bundle includes from the end of each log file."""
_GZIP: Final = b"\x1f\x8b"


class Bundle:
    """Writes redacted files into an archive."""

    def __init__(self, archive: BinaryIO, redactor: Redactor, now_s: float) -> None:
        self._tar = tarfile.open(fileobj=archive, mode="w:gz")  # noqa: SIM115
        self._now_s = now_s
        self.redactor = redactor
        self.contents: list[tuple[str, int, str]] = []
        """The name, size and description of each file."""
        self.missing: list[str] = []

    def add_json(self, name: str, value: object, what: str) -> None:
        document = json.dumps(self._without_secrets(value), indent=1, ensure_ascii=False)
        self._add(name, document.encode("utf-8", "backslashreplace"), what)

    def add_text(self, name: str, text: str, what: str) -> None:
        self._add(name, self.redactor.text(text).encode("utf-8", "backslashreplace"), what)

    def add_part(self, name: str, make: Callable[[], object], what: str) -> None:
        """Adds the result of `make` to the bundle as a JSON file, or notes the error if `make` raises ClientError."""
        try:
            outcome = make()
        except ClientError as error:
            outcome = error
        self.add_outcome(name, outcome, what)

    def add_outcome(self, name: str, outcome: object, what: str) -> None:
        """Adds a value to the bundle as a JSON file.

        If the value is a ClientError, no file is added. The bundle lists the file as missing, with the error.
        """
        if isinstance(outcome, ClientError):
            self.missing.append(f"{name}: {outcome}")
        else:
            self.add_json(name, outcome, what)

    def close(self) -> None:
        """Writes the table of contents and closes the archive."""
        lines = ["Diagnostics collected by `barnabas bundle`.", ""]
        lines += [f"{size:>10}  {name}: {what}" for name, size, what in self.contents]
        if self.missing:
            lines += ["", "Missing:", *(f"  {each}" for each in self.missing)]
        lines += [
            "",
            f"Passwords, keys and other secrets are hidden, in {pluralize(self.redactor.count, 'place')}.",
            "No records are in it. Names of topics, groups, clients and hosts are: check whether you may pass them on.",
            "",
        ]
        self._add("README.txt", self.redactor.text("\n".join(lines)).encode("utf-8", "backslashreplace"), "this page")
        self._tar.close()

    def _without_secrets(self, value: object) -> object:
        if isinstance(value, str):
            return self.redactor.text(value)
        if isinstance(value, dict):
            return {str(key): self._without_secrets(each) for key, each in value.items()}
        if isinstance(value, list | tuple):
            return [self._without_secrets(each) for each in value]
        return value

    def _add(self, name: str, data: bytes, what: str) -> None:
        entry = tarfile.TarInfo(f"barnabas-bundle/{name}")
        entry.size, entry.mtime, entry.mode = len(data), int(self._now_s), 0o600
        self._tar.addfile(entry, io.BytesIO(data))
        self.contents.append((name, len(data), what))


def fill_bundle(
    bundle: Bundle, collector: SnapshotCollector, settings: Settings, logs: Sequence[Path], properties: Sequence[Path]
) -> None:
    """Adds all files to the bundle. `collector.run` must have been called before."""
    # Properties come first, so that their secrets are known and are redacted in the other files.
    for path in properties:
        _add_properties(bundle, path)
    snapshot = collector.snapshot
    found = findings(snapshot)
    bundle.add_text(
        "findings.txt",
        "\n\n".join(f"{each.severity.value}: {each.text}\n{indent(each.remedy, '  ')}" for each in found)
        or "Nothing is wrong.",
        "the findings of `barnabas doctor`",
    )
    bundle.add_json("snapshot.json", msgspec.to_builtins(snapshot), "the data behind these findings")
    bundle.add_json("client.json", _client(), "the machine that this was made on")
    answering = [Address(each.host, each.port) for each in snapshot.bootstrap if each.outcome is Outcome.ANSWERS]
    if answering and snapshot.brokers:
        with Client(answering, settings) as client:
            _add_cluster(bundle, client, collector)
        with Client(answering, with_series_access(settings)) as client:
            _add_series(bundle, client, reachable(snapshot))
    for page in collector.node_pages:
        _add_page(bundle, page)
    for path in logs:
        _add_log(bundle, path)


def _client() -> dict[str, str]:
    return {
        "barnabas": __version__,
        "python": platform.python_version(),
        "system": platform.platform(),
        "time": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
    }


def _add_cluster(bundle: Bundle, client: Client, collector: SnapshotCollector) -> None:
    snapshot = collector.snapshot
    brokers = [each.id for each in reachable(snapshot)]
    _add_brokers(bundle, client, reachable(snapshot))
    bundle.add_part(
        "transactions.json",
        lambda: [each._asdict() for each in list_transactions(client)],
        "the transactional ids and their states",
    )
    names = [topic.name for topic in snapshot.topics]
    bundle.add_part("topics.json", lambda: _topics(bundle, client, names), "the settings of each topic")
    bundle.add_part("groups.json", lambda: _groups(client, brokers), f"groups with their members, {GROUPS_MAX} at most")


def _add_brokers(bundle: Bundle, client: Client, brokers: Sequence[Broker]) -> None:
    ids = [each.id for each in brokers]
    settings = client.map_outcomes(partial(_settings, bundle, client), ids)
    log_dirs = client.map_outcomes(partial(_log_dirs, client), ids)
    for broker in brokers:
        name, address = f"brokers/{broker.id}", Address(broker.host, broker.port)
        bundle.add_part(f"{name}/versions.json", partial(_versions, client, address), "the APIs it serves")
        bundle.add_outcome(f"{name}/settings.json", settings[broker.id], "its settings")
        bundle.add_outcome(f"{name}/log-dirs.json", log_dirs[broker.id], "its log directories and replicas")


def _add_series(bundle: Bundle, client: Client, brokers: Sequence[Broker]) -> None:
    addresses = {each.id: Address(each.host, each.port) for each in brokers}
    resolutions = {"day": MINUTES, "week": QUARTERS}

    def ask(key: tuple[int, str]) -> SeriesReply | None:
        broker, span = key
        resolution = resolutions[span]
        call = ReadSeries(
            resolution=resolution, count=POINTS_KEPT[resolution], with_topics=True, with_groups=True, with_node=True
        )
        return ask_series(client, addresses[broker], call)

    for (broker, span), reply in client.map_outcomes(ask, list(product(addresses, resolutions))).items():
        name = f"brokers/{broker}/series-{span}.csv"
        if isinstance(reply, ClientError):
            bundle.missing.append(f"{name}: {reply}")
        elif reply is not None:
            bundle.add_text(name, format_csv(reply), f"its time series of the last {span}")


def _versions(client: Client, address: Address) -> dict[str, Any]:
    versions = client.connection(address).versions
    names = {key: spec.name for key, spec in APIS.items()}
    return {
        "apis": {
            names.get(each.api_key, str(each.api_key)): f"{each.min_version}-{each.max_version}"
            for each in versions.api_keys
        },
        "supported_features": {
            each.name: f"{each.min_version}-{each.max_version}" for each in versions.supported_features
        },
        "finalized_features": {each.name: each.max_version_level for each in versions.finalized_features},
    }


def _settings(bundle: Bundle, client: Client, broker: int) -> dict[str, Any]:
    resource = Resource(BROKER, str(broker))
    entries = describe_configs(client, [resource])[resource]
    return dict(bundle.redactor.settings((each.name, None if each.is_sensitive else each.value) for each in entries))


def _log_dirs(client: Client, broker: int) -> list[dict[str, Any]]:
    found, failures = describe_log_dirs(client, [broker])
    if failures:
        raise next(iter(failures.values()))
    return [
        {
            "path": each.path,
            "error": name_of(each.error) if each.error else None,
            "total_bytes": each.total_bytes,
            "usable_bytes": each.usable_bytes,
            "replicas": {str(partition): size for partition, size in each.sizes.items()},
        }
        for each in found
    ]


def _topics(bundle: Bundle, client: Client, names: Sequence[str]) -> dict[str, Any]:
    """Returns the non-default settings of each topic."""
    found: dict[str, Any] = {}
    for portion in batched(names, TOPICS_AT_ONCE, strict=False):
        for resource, entries in describe_configs(client, [Resource(TOPIC, name) for name in portion]).items():
            found[resource.name] = {
                each.name: None if each.is_sensitive or each.value is None else bundle.redactor.text(each.value)
                for each in entries
                if each.config_source != DEFAULT
            }
    return found


def _groups(client: Client, brokers: list[int]) -> dict[str, Any]:
    states = client.retry(lambda: states_of(client, brokers))
    described = client.map_outcomes(partial(_describe_group, client), sorted(states)[:GROUPS_MAX])
    return {
        group: {"state": states[group], **({"error": str(each)} if isinstance(each, ClientError) else each)}
        for group, each in described.items()
    }


def _describe_group(client: Client, group: str) -> dict[str, Any]:
    described = find_group(client, group)
    if described is None:
        return {}
    positions = positions_of(client, group, described.type)
    return {
        "type": described.type,
        "coordinator": described.coordinator.id,
        "assignor": described.assignor,
        "members": [
            {
                "client_id": each.client_id,
                "instance_id": each.instance_id,
                "host": each.host,
                "assignment": [str(part) for part in each.assignment],
            }
            for each in described.members
        ],
        "positions": {str(partition): each.offset for partition, each in positions.items()},
    }


def _add_page(bundle: Bundle, page: NodePage) -> None:
    name = f"nodes/{page.facts.get('node', f'{page.address.host}-{page.address.port}')}"
    if page.facts:
        bundle.add_json(f"{name}/diagnosis.json", page.facts, "the node's own facts")
    try:
        _, _, body = get(page.address, "/metrics")
    except OSError as error:
        bundle.missing.append(f"{name}/metrics.txt: {error}")
        return
    bundle.add_text(f"{name}/metrics.txt", body.decode(errors="replace"), "its metrics")


def _add_properties(bundle: Bundle, path: Path) -> None:
    try:
        entries = [(each.key, each.value) for each in read_properties(path)]
    except ConfigError as error:
        bundle.missing.append(str(error))
        return
    bundle.redactor.learn(dict(entries))
    shown = bundle.redactor.settings(entries)
    # Comments are left out: people keep old passwords in them.
    text = "".join(f"{key}={value or ''}\n" for key, value in shown.items())
    bundle.add_text(f"properties/{_file_name(bundle, path)}", text, f"the settings in {path}, without secrets")


def _add_log(bundle: Bundle, path: Path) -> None:
    try:
        text = _end_of_log(path)
    except (OSError, EOFError, ConfigError) as error:
        bundle.missing.append(f"{path}: {error.strerror if isinstance(error, OSError) else error}")
        return
    bundle.add_text(f"logs/{_file_name(bundle, path)}", text, f"the end of {path}")


def _end_of_log(path: Path) -> str:
    """Reads the end of a text log file, which may be gzipped. The text encoding is detected automatically.

    Raises ConfigError if the file is not text.
    """
    with path.open("rb") as file:
        if file.read(2) == _GZIP:
            file.seek(0)
            data = _last_bytes(gzip.GzipFile(fileobj=file))
        else:
            size = file.seek(0, os.SEEK_END)
            file.seek(max(0, size - LOG_BYTES_MAX) // 4 * 4)  # Do not split a UTF-16 character.
            data = file.read(LOG_BYTES_MAX + 4)
    text, _ = decode_text(data, "log")
    if "\0" in text:
        raise ConfigError("it is not text")
    return text


def _last_bytes(packed: Iterable[bytes]) -> bytes:
    kept: list[bytes] = []
    size = 0
    for line in packed:
        kept.append(line)
        size += len(line)
        if size > 2 * LOG_BYTES_MAX:
            kept = [b"".join(kept)[-LOG_BYTES_MAX:]]
            size = len(kept[0])
    return b"".join(kept)[-LOG_BYTES_MAX:]


def _file_name(bundle: Bundle, path: Path) -> str:
    """Returns a unique name for a file inside the bundle: the file's own name, with a number added if that is taken."""
    taken = {name.rpartition("/")[2] for name, _, _ in bundle.contents}
    name, number = path.name, 2
    while name in taken:
        name, number = f"{path.stem}-{number}{path.suffix}", number + 1
    return name
