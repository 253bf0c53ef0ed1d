"""Every table of every command fits a terminal. The tables are found in the source, so a new one is tested too."""

import ast
import importlib
from pathlib import Path

import pytest

import commands
from commands.client import group, top
from commands.sql.output import list_columns
from commands.terminal.rows import Column
from commands.terminal.tables import Printer

TIME, OFFSET, SIZE = "2027-01-04T14:49:50.123Z", "123456789", "12.3 GB"
MESSAGE = "segment 00000000000001234567.log has a wrong checksum at offset 1234567, and no replica has the batch"
JSON = '{"id": 48213, "customer": {"name": "Ada", "city": "Lisbon"}, "total": 149.5, "paid": true}'
NAMES = {
    "topic": "shop.orders.payment-events",
    "group": "shop.billing-invoice-writer",
    "subject": "shop.orders.payment-events-value",
    "name": "shop.orders.payment-events",
    "user": "invoice-writer",
    "client": "invoice-writer-1",
    "principal": "User:invoice-writer",
    "instance": "invoice-writer-0",
    "profile": "production-eu",
    "directory": "/var/lib/barnabas/disk-2",
    "file": "brokers/1/log-directories.json",
    "feature": "eligible.leader.replicas.version",
    "quota": "controller_mutation_rate",
    "address": "kafka-1.prod.example.com:9092",
    "key": "log.cleaner.min.compaction.lag.ms",
}
"""What users type into other commands, by the column's key."""
VALUES = {
    **NAMES,
    **dict.fromkeys(("partition", "partitions", "broker", "node", "leader", "before", "controller", "leads"), "12"),
    **dict.fromkeys(("coordinator", "level", "highest", "version", "members", "producer_epoch", "segments"), "12"),
    **dict.fromkeys(("repairs", "holes", "differences", "generation"), "12"),
    **dict.fromkeys(("offset", "start_offset", "end_offset", "local_start_offset", "new_offset"), OFFSET),
    **dict.fromkeys(("first_offset", "last_offset"), OFFSET),
    **dict.fromkeys(("lag", "change", "records", "deleted", "producer_id", "point", "restore_of"), "123456"),
    **dict.fromkeys(("records/s", "lag grows/s"), "12,345.6"),
    **dict.fromkeys(("bytes", "usable_bytes", "total_bytes", "remote_bytes", "size_bytes", "read_bytes"), SIZE),
    **dict.fromkeys(("compared_bytes", "not_compared_bytes"), SIZE),
    **dict.fromkeys(("replicas", "new_replicas", "isr", "adding", "removing"), "1, 2, 3"),
    **dict.fromkeys(("complete", "clean_stop", "is_fenced", "in_use", "moves_leader", "protected"), "yes"),
    **dict.fromkeys(("time", "failed", "last_record"), TIME),
    **dict.fromkeys(("problem", "risk", "what"), MESSAGE),
    **dict.fromkeys(("value", "headers", "old", "new"), JSON),
    **dict.fromkeys(("active_tasks", "standby_tasks", "warmup_tasks"), "0_0, 0_1, 0_2, 1_0, 1_1, 1_2"),
    "member": "consumer-shop.billing-invoice-writer-1-6f1c2a9e-7b44-4c1d-9a55-0e8d3b7f21c4",
    "host": "10.128.14.201",
    "ip": "10.128.14.201",
    "state": "PreparingRebalance",
    "type": "consumer",
    "protocol": "consumer",
    "progress": "falling behind",
    "waited": "at least 12m 30s",
    "moved": "at least 12m 30s ago",
    "result": "exists already",
    **dict.fromkeys(("skips", "rereads", "may_skip", "may_reread"), OFFSET),
    "permission": "allow",
    "operation": "describe",
    "kind": "topic",
    "action": "set retention.ms",
    "source": "cluster default",
    "deleted_topics": "shop.orders.payment-events, shop.orders.refund-events",
    "origin": "shop.print-jobs-0@123456",
    "brokers": "1, 2",
    "error": "KAFKA_STORAGE_ERROR",
    "rack": "eu-central-1a",
    "release": "4.4-IV0",
    "role": "follower",
    "behind_s": "12m 30s",
    "endpoints": "CONTROLLER://kafka-1.prod.example.com:9093",
    "vote": "taken away",
    "stray_path": "/var/lib/barnabas/disk-2/shop.orders.payment-events-12.6f1c2a9e7b444c1d9a550e8d3b7f21c4-stray",
    "directories": "2:/var/lib/barnabas/disk-2, 3:/var/lib/barnabas/disk-1",
    "leaders": "120",
    "registry": "https://kafka-1.prod.example.com:8081",
    "mechanisms": "SCRAM-SHA-256, SCRAM-SHA-512",
    "versions": "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12",
    "id": "1234",
    "0": "12",
    "1": OFFSET,
    "2": "2027-01-04 14:49:50.123+00",
    "3": "customer-48213",
    "4": JSON,
    "5": JSON,
}
OWN_VALUES = {
    "audit": {"principal": "CN=barnabas-admin", "claimed_name": "ann", "address": "10.128.14.201", "fields": MESSAGE},
    "connections": {
        **dict.fromkeys(("since_ms", "last_request_ms"), "12m 30s"),
        **dict.fromkeys(("connections", "port"), "51234"),
        "client_id": "consumer-shop.billing-invoice-writer-1",
        "library": "confluent-kafka-python 2.12.0-rdkafka-2.12.0",
        "address": "10.128.14.201",
        "listener": "CLIENTS",
        "login": "SCRAM-SHA-512",
    },
    "topic_replay": {"letter": "12:123456", "reason": "SocketTimeoutException", "origin": "original"},
    "topic_protect": {"stored": "cleanup.policy=delete, retention.bytes=-1, retention.ms=604800000"},
    "user": {"connections": "12 from 10.128.14.201, 10.128.14.202 and 3 more"},
    "txn": {"id": "invoice-writer-6f1c2a9e-7b44-4c1d-9a55-0e8d3b7f21c4-1", "state": "CompleteCommit"},
    "profile": {"brokers": "kafka-1.example.com:9092,kafka-2.example.com:9092,kafka-3.example.com:9092"},
    "quota": {"value": "10485760", "ip": "-"},
    "differences": {"key": "customer-48213"},
    "keep_replica": {"source": "2", "result": "copied"},
    "scrub": {"result": "damaged"},
    "apply": {"name": "shop.orders.events"},
    "acl": {"name": "shop.orders.events"},
    "schema": {"level": "BACKWARD_TRANSITIVE"},
    "config": {"result": "set"},
    "command": {  # migrate topics
        "action": "leave empty",
        "state": "left alone",
        "uncopied_offsets": "123,456,789",
        "settings": "cleanup.policy=delete, retention.ms=604800000, retention.bytes=-1, max.message.bytes=2097164",
        "left_out": "confluent.tier.enable=true, segment.bytes=104857600",
    },
}
"""The values of commands whose columns mean something else, or have less room."""
COMPUTED = {
    ("config", "columns"): ["(Column('name', 'topic'), *ENTRY_COLUMNS)"],
    ("config", "(*named, Column('key', 'setting'), Column('result'))"): [
        "(Column('name', 'topic'), Column('key', 'setting'), Column('result'))"
    ],
    ("group", "members"): [f"_TABLES[{each!r}][1]" for each in group._TABLES],
    ("group", "partitions"): [f"_TABLES[{each!r}][2]" for each in group._TABLES],
    ("plan_output", "columns"): ["(*MOVE_COLUMNS, Column('directories', 'into', is_message=True))"],
    ("schema", "(*_COLUMNS, Column('deleted')) if options.deleted else _COLUMNS"): ["(*_COLUMNS, Column('deleted'))"],
    ("topic", "(*_LIST_COLUMNS, Column('protected')) if protected else _LIST_COLUMNS"): [
        "(*_LIST_COLUMNS, Column('protected'))"
    ],
    ("user", "columns"): ["(Column('user'), Column('mechanisms'), Column('connections', min_width=16))"],
    ("topic", "partitions"): ["_PARTITIONS", "_TIERED_PARTITIONS"],
    ("unregister", "(Column(role), Column('result'))"): ["(Column('controller'), Column('result'))"],
    ("output", "columns"): [],
}
"""The possible columns of tables whose expression has local variables."""


def list_expressions(source):
    for call in ast.walk(ast.parse(source)):
        if isinstance(call, ast.Call) and isinstance(call.func, ast.Name) and len(call.args) >= 3:
            if call.func.id == "show":
                yield ast.unparse(call.args[1])
            elif call.func.id == "show_details":
                yield from map(ast.unparse, call.args[2].values)


def list_tables():
    root = Path(commands.__file__).parent
    for file in sorted(root.rglob("*.py")):
        if "commands.terminal.rows import" in (source := file.read_text()) and "show" in source:
            for found in dict.fromkeys(list_expressions(source)):
                module = importlib.import_module(".".join(file.relative_to(root.parent).with_suffix("").parts))
                for expression in COMPUTED.get((file.stem, found), [found]):
                    if columns := eval(expression, vars(module)):
                        yield file.stem, columns
    yield from (("top", each) for each in (top._TOPICS, top._BROKERS, top._GROUPS))
    types = ["INTEGER", "BIGINT", "TIMESTAMP WITH TIME ZONE", "VARCHAR", "JSON", "MAP(VARCHAR, VARCHAR)"]
    yield "sql", list_columns(["partition", "offset", "time", "key", "value", "headers"], types)


def build_rows(command, columns):
    """No column has the same value twice, except the group of `group seek`, so none can move above the table."""
    values = VALUES | OWN_VALUES.get(command, {})
    first = [values[each.key] for each in columns]
    if command == "plan_output":
        first = [f"{cell} → {cell}" if each.of_row else cell for each, cell in zip(columns, first, strict=True)]
    is_seek = Column("new_offset", is_number=True) in columns
    same = {"group"} if is_seek else {"name"} if command == "config" else set()
    return [
        first,
        [cell if each.key in same or cell == "-" else cell[:-1] for each, cell in zip(columns, first, strict=True)],
    ]


def list_faults(command, columns, width):
    rows = build_rows(command, columns)
    lines = list(Printer(width).format(columns, rows))
    text, note = "\n".join(lines), " ".join(lines).partition("Not shown: ")[2]
    body = lines[next(index for index, each in enumerate(lines) if each.startswith("─")) + 1 :]
    above = "\n".join(lines[: -len(body)])
    if any(len(each) > width and len(each.split()) > 1 for each in lines):
        yield "too wide"
    for column, cell in zip(columns, rows[0], strict=True):
        is_whole = cell in body[0] or cell in above or cell == "-"
        is_name = cell in NAMES.values() and column.title() not in ("client", "reference")
        if column.is_message:
            is_whole |= cell in " ".join(text.split())
        elif not is_name and (column.title() in note or (column.min_width and "…" in body[0])):
            is_whole = "add --json" in " ".join(lines)
        if not is_whole or (not column.is_message and f"\n    {column.title()}:" in text):
            yield f"{column.title()} is not whole on its row's line"


@pytest.mark.parametrize("width", [80, 120])
def test_every_table_fits(width):
    tables = list(list_tables())
    assert len(tables) > 50
    faults = [
        "\n".join([f"{command}: {fault}", *Printer(width).format(columns, build_rows(command, columns))])
        for command, columns in tables
        for fault in list_faults(command, columns, width)
    ]
    assert not faults, "\n\n".join(faults)


def test_a_pipe_gets_every_cell_of_every_table(capsys):
    for command, columns in list_tables():
        rows = build_rows(command, columns)
        Printer().print(columns, rows)
        _, _, first, _ = capsys.readouterr().out.splitlines()
        assert first.split() == " ".join(rows[0]).split()
