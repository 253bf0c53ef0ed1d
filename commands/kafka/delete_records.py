"""`kafka-delete-records`: deletes the oldest records of partitions. Counterpart: DeleteRecordsCommand.

As in Kafka, the error of a partition is printed in its line. But the exit code is then 1 and not 0, or a script would
take the records for erased (KAFKA-21816).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final

import msgspec

from client.records import delete_records
from commands.connecting.connection import open_client
from commands.kafka.java_errors import exception
from commands.kafka.options import BOOTSTRAP_SERVER, COMMAND_CONFIG, Option, Options, ValueMode
from commands.kafka.partition_files import PartitionEntry, read_partitions
from common.escaping import escape
from common.exits import FAILED, OK
from protocol.errors import ErrorCode

OPTIONS: Final = Options(
    "kafka-delete-records",
    "Deletes the records before an offset in each given partition.",
    (
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Option(
            "offset-json-file",
            '{"partitions": [{"topic": "orders", "partition": 0, "offset": 5}]}; -1 deletes all',
            ValueMode.TEXT,
            "FILE",
        ),
    ),
)


class _Deletion(PartitionEntry):
    offset: Annotated[int, msgspec.Meta(ge=-1, le=2**63 - 1)]


def run(arguments: Sequence[str]) -> int:
    options = OPTIONS.parse(arguments)
    if options is None:
        return OK
    servers, file = options.needed("bootstrap-server"), options.needed("offset-json-file")
    before = {name: each.offset for name, each in read_partitions(file, _Deletion).items()}
    print("Executing records delete operation", flush=True)
    with open_client(servers, options.value("command-config")) as client:
        starts, refused = delete_records(client, before)
    print("Records delete operation completed:")
    for name in before:
        if name in starts:
            outcome = f"low_watermark: {starts[name]}"
        else:
            code = refused[name].code if name in refused else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            cause = escape(str(refused[name])) if code == ErrorCode.REQUEST_TIMED_OUT else None
            outcome = f"error: {exception(code, cause)}"
        print(f"partition: {escape(str(name))}\t{outcome}")
    return OK if before.keys() <= starts.keys() else FAILED
