"""The child process that applies a node's cluster file. `broker/process/cluster_file.py` is the other side.

Each request comes with a connection that has the node's own permissions, so this works before any user or ACL exists,
and whatever addresses the node advertises.
"""

from __future__ import annotations

import os
import socket
from contextlib import ExitStack
from pathlib import Path
from typing import TypeVar

from client.addresses import Address
from client.client import ANYONE, Client
from client.connection import Connection
from client.errors import ClientError, RefusedError
from client.schemas.access import access_of
from client.schemas.registry import Registry
from client.settings import REGISTRY_URL
from commands.cluster_file.changes import is_temporary
from commands.cluster_file.declarations import Declarations, read_declarations
from commands.cluster_file.document import STANDARD_INPUT
from commands.cluster_file.plan import Applier, UnsettledError
from commands.clusters.arguments import COMMAND_CONFIG
from commands.connecting.connection import read_properties
from commands.schemas.locator import VARIABLE
from common.channel import receive_from_node, send_to_node
from config.apply_messages import ApplyReport, ApplyRequest
from protocol.errors import ErrorCode
from protocol.schema import Message

M = TypeVar("M", bound=Message)
NODE = Address("this node", 0)


def main() -> int:
    try:
        while True:
            request, (descriptor,) = receive_from_node()
            with socket.socket(fileno=descriptor) as connected:
                report = _attempt(request, connected)
            send_to_node(report)
    except EOFError:
        return 0
    except (ConnectionError, NodeGoneError):
        return 1


def _attempt(request: ApplyRequest, connected: socket.socket) -> ApplyReport:
    if request.file in (STANDARD_INPUT, "/dev/stdin") or request.file.startswith("/dev/fd/") or _is_pipe(request.file):
        return ApplyReport(problems=["a node reads its file at each attempt, so it cannot be a pipe or standard input"])
    try:
        wanted = read_declarations(request.file)
        with ExitStack() as stack:
            registry = stack.enter_context(_registry(request)) if wanted.subjects else None
            client, changes = stack.enter_context(_NodeClient(connected)), []
            if registry is not None and request.is_new_cluster:
                # The registry itself may need one of these users, or an ACL.
                access = Applier(client, None, Declarations(users=wanted.users, acls=wanted.acls))
                if (first := access.plan()).changes and not first.problems:
                    access.apply(first)
                    changes = first.changes
            applier = Applier(client, registry, wanted, withholds=True, only_broker=request.node_id)
            plan = applier.plan()
            if plan.problems:
                may_pass = plan.lacks_brokers and request.expects_brokers
                return ApplyReport(changes=[*map(str, changes)], problems=plan.problems, is_temporary=may_pass)
            if plan.changes:
                applier.apply(plan)
    except ClientError as error:
        lost_broker = isinstance(error, RefusedError) and error.code == ErrorCode.INVALID_REPLICATION_FACTOR
        may_pass = is_temporary(error) or lost_broker or isinstance(error, UnsettledError)
        return ApplyReport(problems=[str(error)], is_temporary=may_pass)
    withheld = [
        f"{each}: not made, because it {each.risk}; `barnabas apply` asks and makes it" for each in plan.withheld
    ]
    return ApplyReport(changes=[*map(str, changes + plan.changes)], warnings=plan.warnings + withheld)


def _is_pipe(file: str) -> bool:
    return os.path.exists(file) and Path(file).is_fifo()  # Only the first ignores a missing permission.


def _registry(request: ApplyRequest) -> Registry:
    file = os.environ.get(COMMAND_CONFIG, "").strip() if request.reads_environment else ""
    properties = read_properties(file) if file else {}
    named = os.environ.get(VARIABLE, "").strip() if request.reads_environment else ""
    if url := named or properties.get(REGISTRY_URL) or request.registry_url:
        return Registry(url, access_of(properties))
    raise ClientError(f"The file has schemas, but this node has no registry: set gateway.registry.port or ${VARIABLE}")


class NodeGoneError(Exception):
    """The node has closed the connection. There is no other."""


class _NodeClient(Client):
    """Sends every request to the node, which forwards those for the controller."""

    def __init__(self, connected: socket.socket) -> None:
        super().__init__([NODE])
        self._unused = [connected]

    def ask(
        self, request: Message, response_type: type[M], to: int = ANYONE, *, newest: int | None = None, oldest: int = 0
    ) -> M:
        return self.ask_at(NODE, request, response_type, newest, oldest)

    def _open(self, address: Address) -> Connection:
        if not self._unused:
            raise NodeGoneError
        return Connection(address, "barnabas-apply", self._clock, self._due(), connected=self._unused.pop())
