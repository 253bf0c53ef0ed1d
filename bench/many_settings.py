"""How long quotas, users and ACLs hold up the loop of a node that has very many of them.

    python -m bench.many_settings [--count N]

The node runs in this process, and a thread asks it over a socket. Each line has the longest callback of the loop, in
CPU time.
"""

from __future__ import annotations

import argparse
import asyncio
import socket
import sys
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final, NamedTuple

from bench.in_process import Turns, started_node
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.messages.alter_client_quotas import AlterClientQuotasRequest
from protocol.messages.alter_user_scram_credentials import AlterUserScramCredentialsRequest
from protocol.messages.create_acls import CreateAclsRequest
from protocol.messages.describe_acls import DescribeAclsRequest
from protocol.messages.describe_client_quotas import DescribeClientQuotasRequest
from protocol.messages.describe_user_scram_credentials import DescribeUserScramCredentialsRequest
from protocol.schema import Message
from tests.support.wire import frame, receive

AT_ONCE: Final = 1000
ANY: Final = 1
SETTINGS: Final = (
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
)


def quotas(numbers: Iterable[int]) -> Message:
    request = AlterClientQuotasRequest
    operations = [request.OpData(key="producer_byte_rate", value=1e6)]
    users = [request.EntityData(entity_type="user", entity_name=f"user-{number}") for number in numbers]
    return request(entries=[request.EntryData(entity=[user], ops=operations) for user in users])


def users(numbers: Iterable[int]) -> Message:
    upsertion = AlterUserScramCredentialsRequest.ScramCredentialUpsertion
    return AlterUserScramCredentialsRequest(
        upsertions=[
            upsertion(name=f"user-{number}", mechanism=1, iterations=4096, salt=bytes(16), salted_password=bytes(32))
            for number in numbers
        ]
    )


def acls(numbers: Iterable[int]) -> Message:
    return CreateAclsRequest(
        creations=[
            CreateAclsRequest.AclCreation(
                resource_type=ResourceType.TOPIC,
                resource_name=f"topic-{number}",
                resource_pattern_type=PatternType.LITERAL,
                principal=f"User:user-{number}",
                host="*",
                operation=Operation.READ,
                permission_type=Permission.ALLOW,
            )
            for number in numbers
        ]
    )


class Kind(NamedTuple):
    change: Callable[[Iterable[int]], Message]
    describe: Message
    version: int


KINDS: Final = {
    "quotas": Kind(quotas, DescribeClientQuotasRequest(components=[]), 1),
    "users": Kind(users, DescribeUserScramCredentialsRequest(users=None), 0),
    "ACLs": Kind(
        acls,
        DescribeAclsRequest(
            resource_type_filter=ANY,
            resource_name_filter=None,
            pattern_type_filter=ANY,
            principal_filter=None,
            host_filter=None,
            operation=ANY,
            permission_type=ANY,
        ),
        3,
    ),
}


def exchange(port: int, request: bytes) -> int:
    """Returns the size of the answer. Decoding it would make garbage in the node's process."""
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(request)
        return len(receive(connection))


async def measure(directory: Path, count: int) -> None:
    node = await started_node(directory, SETTINGS)
    port, turns = next(iter(node.endpoints)).port, Turns()
    for name, (change, describe, version) in KINDS.items():
        await asyncio.to_thread(exchange, port, frame(describe, version))  # It imports its handler.
        for first in range(0, count, AT_ONCE):
            await asyncio.to_thread(exchange, port, frame(change(range(first, first + AT_ONCE)), version))
        steps = {
            "add one": frame(change([count]), version),
            "add 501": frame(change(range(count + 1, count + 502)), version),
            "list all": frame(describe, version),
        }
        for step, request in steps.items():
            await asyncio.sleep(0.5)
            turns.longest_s = 0.0
            size = await asyncio.to_thread(exchange, port, request)
            await asyncio.sleep(0.1)  # Publishers may go on after the answer.
            sys.stdout.write(f"{count:,} {name}, {step}: {turns.longest_s * 1000:.1f} ms, answer of {size:,} bytes\n")
    await node.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=50_000)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="many-settings-") as directory:
        asyncio.run(measure(Path(directory) / "data", options.count))


if __name__ == "__main__":
    main()
