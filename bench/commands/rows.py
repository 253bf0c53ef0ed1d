"""The measured commands. The rows of a table run in its order, against one node."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple


class Row(NamedTuple):
    line: str
    """A shell command. `barnabas` is that of the measured checkout, and `python` is this environment's."""
    expected: str
    """A regular expression for the output, so that a command that does nothing cannot look cheap.

    `{count}` is the size of the input, `{last}` is one less, `{half}` is a half, and `{tenth}` is a tenth.
    """
    needs: str = ""
    """The row that writes what this one reads."""
    reference: str = ""
    """The row to which this one is compared."""


LOOP: Final = """import os, sys, confluent_kafka
settings = {"bootstrap.servers": os.environ["BARNABAS_BOOTSTRAP_SERVER"], "queue.buffering.max.messages": 10**7}
producer = confluent_kafka.Producer(settings)
for line in sys.stdin.buffer: producer.produce("loop", line[:-1], on_delivery=lambda *_: None); producer.poll(0)
print(producer.flush(), "left")"""
_KCAT: Final = 'kcat -b "$BARNABAS_BOOTSTRAP_SERVER"'
_REST: Final = 'python -m bench.commands.rest_client "$REST_PORT"'


def _produce(words: str) -> Row:
    return Row(f"barnabas produce {words}", '"records": ?{count},', reference="Python loop")


def _consume(words: str, expected: str, needs: str = "produce lines") -> Row:
    return Row(f"barnabas consume -e {words}", expected, needs, "consume json")


def _query_avro(columns: str, expected: str) -> Row:
    return Row(f"barnabas sql 'select {columns} from avro'", expected, "produce Avro", "fastavro loop")


RECORD_ROWS: Final = {
    "Python loop": Row(f"python -c '{LOOP}' < lines", "^0 left"),
    "kcat -P": Row(f"{_KCAT} -P -t kcat < lines", r"\A\Z", reference="Python loop"),
    "produce lines": _produce("orders < lines"),
    "produce -K": _produce("keyed -K : < keyed"),
    "produce template": _produce(r"template -f '%k:%v\n' < keyed"),
    "produce json": _produce("json -f json < exported"),
    "produce jsonl": _produce("jsonl -f jsonl < lines"),
    "produce csv": _produce("csv -f csv < table.csv"),
    "produce Parquet": _produce("parquet --file table.parquet")._replace(reference="produce csv"),
    "produce Avro": _produce("avro --schema order.avsc < lines"),
    "consume json": Row("barnabas consume -e orders", '"offset":{last},', "produce lines"),
    "kcat -C": Row(f"{_KCAT} -C -e -q -t orders", '"id": {last},', "produce lines", "consume json"),
    "consume template": _consume(r"orders -f '%v\n'", '"id": {last},'),
    "consume table": _consume("orders --table", '"id": {last},'),
    "consume csv": _consume("orders -f csv", "^{last},city"),
    "consume Avro": _consume("avro --decode", '"id":{last},', "produce Avro"),
    "sql": Row("barnabas sql 'select max(id), sum(total) from orders'", "{last}", "produce lines", "consume json"),
    "fastavro loop": Row("python -m bench.commands.avro_loop avro order.avsc", "^{count} records", "produce Avro"),
    "sql Avro, all fields": _query_avro("max(id), max(city), sum(total), max(note)", "{last},"),
    "sql Avro, count": _query_avro("count(*)", ":{count}}}"),
    "REST write (a tenth)": Row(f"{_REST} write rest tenth", "^{tenth} records"),
    "REST read (a tenth)": Row(f"{_REST} read rest tenth", "^{tenth} records", "REST write (a tenth)"),
}

TOPIC_ROWS: Final = {
    "topic create": Row("barnabas topic create -p 1 $(< names)", "db{last}"),
    "produce to all topics": Row("barnabas produce -f json < records", "db{last}", "topic create"),
    "group import": Row("barnabas group import offsets.csv -y", "app{last}", "produce to all topics"),
    "topic list": Row("barnabas topic list", "db{last}", "topic create"),
    "topic describe": Row("barnabas topic describe 'db*'", "db{last}", "topic create"),
    "consume all topics": Row("barnabas consume -e 'db*'", "value{last}", "produce to all topics"),
    "group list": Row("barnabas group list --table", "app{last}", "group import"),
    "group describe": Row("barnabas group describe 'app*'", "app{last}", "group import"),
    "group export": Row("barnabas group export 'app*'", "app{last}", "group import"),
    "config set": Row("barnabas config set topic 'db*' retention.ms=20d", "db{last}", "group import"),
    "topic trim": Row("barnabas topic trim 'db*' --before 1 -y", "db{last}", "group import"),
    # Half of the groups stay, because deleting a topic also deletes their offsets.
    "group delete (half)": Row("barnabas group delete 'app*[02468]' -y", "app0", "group import"),
    "topic delete": Row("barnabas topic delete 'db*' -y", "db{last}", "group delete (half)"),
}

LETTER_ROWS: Final = {
    "produce originals": Row(
        "barnabas topic create orders orders-dlt mixed-dlt -p 3 && barnabas produce orders -f json < originals",
        "orders",
    ),
    "produce dead letters": Row(
        "barnabas produce orders-dlt -f json < letters && barnabas produce mixed-dlt -f json < letters",
        "mixed-dlt",
        "produce originals",
    ),
    "topic replay": Row("barnabas topic replay orders-dlt -y | grep -c original", "^{count}$", "produce dead letters"),
    # Every second letter stays pending, which is the worst case for the stored progress.
    "topic replay --reason": Row(
        "barnabas topic replay mixed-dlt --reason Timeout -y | grep -c original", "^{half}$", "produce dead letters"
    ),
}


def choose_rows(rows: Mapping[str, Row], parts: Sequence[str]) -> dict[str, Row]:
    """Returns the rows whose names contain one of `parts`, with those that they need or are compared to."""
    chosen = {name for name in rows if not parts or any(part in name for part in parts)}
    for name, row in reversed(list(rows.items())):
        if name in chosen:
            chosen |= {row.needs, row.reference}
    return {name: row for name, row in rows.items() if name in chosen}
