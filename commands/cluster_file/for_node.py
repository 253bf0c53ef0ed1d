"""The child process that applies a node's cluster file. `broker/process/cluster_file.py` starts it.

Whenever the node asks this process to apply the file, it also hands over an open connection to the node. That
connection has the node's own permissions. So the file can be applied before any user or ACL exists, and even if the
node's advertised addresses are unreachable.
"""

from __future__ import annotations

import os
import re
import socket
from contextlib import ExitStack, suppress
from pathlib import Path

from msgspec.structs import replace

from client.addresses import Address
from client.client import ANYONE, Client
from client.configs import BROKER, Resource, alter_configs
from client.connection import Connection
from client.errors import ClientError, RefusedError
from client.schemas.access import access_of
from client.schemas.registry import Registry
from client.settings import REGISTRY_URL
from client.topics import CLUSTER_DEFAULT
from commands.cluster_file.changes import Change, Plan, is_temporary
from commands.cluster_file.declarations import Declarations, read_declarations
from commands.cluster_file.document import BYTES_MAX, STANDARD_INPUT
from commands.cluster_file.history import History
from commands.cluster_file.plan import Applier, UnsettledError
from commands.cluster_file.topics import MAY_DELETE, BrokerUnavailableError, retention_part
from commands.connecting.connection import read_properties
from commands.connecting.target import COMMAND_CONFIG, SCHEMA_REGISTRY
from common.channel import receive_from_node, send_to_node
from common.text_encoding import decode_bytes
from config.apply_messages import HISTORY_KEY, Action, ApplyReport, ApplyRequest, FileContent, PeerRequest
from credentials.outgoing import OPEN
from protocol.errors import ErrorCode
from protocol.messages.create_topics import CreateTopicsRequest
from protocol.schema import Message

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
    except ConnectionError, NodeGoneError:
        return 1


def _attempt(request: ApplyRequest, connected: socket.socket) -> ApplyReport:
    is_descriptor = request.file in (STANDARD_INPUT, "/dev/stdin") or request.file.startswith("/dev/fd/")
    if is_descriptor or Path(request.file).is_fifo():
        return ApplyReport(problems=["a node reads its file at each attempt, so it cannot be a pipe or standard input"])
    try:
        wanted = read_declarations(request.file)
    except ClientError as error:
        return ApplyReport(problems=[str(error)], possible_topics=_possible_keys(request.file))
    send_to_node(_content_of(wanted))
    if request.action is Action.READ:
        return ApplyReport()
    with _NodeClient(connected, request.node_id) as client:
        return _Attempt(request, client, wanted).run()


def _possible_keys(file: str) -> list[str]:
    """Guesses the names of the topics that an invalid cluster file declares.

    The node does not auto-create these topics while the file is invalid, because their declared settings are unknown.

    In a cluster file, each topic's name is a YAML key. So this function returns every word that looks like a key. A
    word looks like a key if it begins a line or is followed by a colon. A topic name that appears only as a YAML value,
    for example in an ACL, is not returned.
    """
    try:
        with open(file, "rb") as source:
            text = re.sub(r"(?m)(^|\s)#.*|[\"']", "", decode_bytes(source.read(BYTES_MAX), "replace")[0])
    except OSError:
        return []
    words = re.findall(r"(\n[ \t]*)?([\w.-]+)([ \t]*:)?", text)
    return sorted({word for line_start, word, colon in words if line_start or colon})


def _content_of(wanted: Declarations) -> FileContent:
    topics = [
        CreateTopicsRequest.CreatableTopic(
            name=name,
            num_partitions=topic.partitions or CLUSTER_DEFAULT,
            replication_factor=topic.replicas or CLUSTER_DEFAULT,
            configs=[
                CreateTopicsRequest.CreatableTopicConfig(name=key, value=topic.config[key]) for key in topic.config
            ],
        )
        for name, topic in wanted.topics.items()
    ]
    return FileContent(topics, sorted({each.file for each in wanted.all_subjects() if each.file}))


class _Attempt:
    def __init__(self, request: ApplyRequest, client: Client, wanted: Declarations) -> None:
        self._request, self._client, self._wanted = request, client, wanted
        self._history = History(wanted, request.histories.values())
        self._made: list[Change] = []

    def run(self) -> ApplyReport:
        try:
            report = self._apply_all()
        except ClientError as error:
            report = ApplyReport(problems=[str(error)], is_temporary=self._may_pass(error))
        if report.problems and self._request.action is Action.APPLY and not self._request.is_new_cluster:
            # A problem elsewhere in the file must not cost the records that the file wants to keep.
            with suppress(ClientError):
                self._apply(retention_part(self._client, self._wanted))
        return replace(report, changes=[*map(str, self._made)])

    def _may_pass(self, error: ClientError) -> bool:
        code = error.code if isinstance(error, RefusedError) else None
        if code == ErrorCode.SECURITY_DISABLED:
            return not self._request.is_new_cluster  # In a rolling restart, the controller may follow later.
        return code == ErrorCode.INVALID_REPLICATION_FACTOR or is_temporary(error) or isinstance(error, UnsettledError)

    def _apply_all(self) -> ApplyReport:
        request, wanted = self._request, self._wanted
        with ExitStack() as stack:
            registry = stack.enter_context(_registry(request)) if wanted.subjects else None
            if registry is not None and request.is_new_cluster:
                # The registry itself may need one of these users, or an ACL.
                self._apply(Declarations(users=wanted.users, acls=wanted.acls))
            plan = self._apply(wanted, registry)
        if plan.problems:
            return ApplyReport(problems=plan.problems, is_temporary=plan.lacks_brokers and request.expects_brokers)
        self._record_history(plan)
        waiting, withheld = list(plan.waiting), []
        if request.action is Action.COMPARE:
            waiting += [f"{each}: waits for `barnabas apply` or a restart" for each in plan.changes]
        for each in plan.withheld:
            if str(each.risk).startswith(MAY_DELETE):
                waiting.append(f"{each}: waits for an unreachable broker, because it {each.risk}")
            else:
                withheld.append(f"{each}: not applied, because it {each.risk}")
        warnings = plan.warnings + plan.skipped + plan.undeclared
        return ApplyReport(
            withheld=withheld, skipped=plan.skipped, warnings=warnings, problems=waiting, is_temporary=bool(waiting)
        )

    def _apply(self, part: Declarations, registry: Registry | None = None) -> Plan:
        brokers, existed = self._request.running_brokers, self._history.existed
        applier = Applier(self._client, registry, part, withholds=True, running_brokers=brokers, existed=existed)
        plan = applier.plan()
        if plan.changes and not plan.problems and self._request.action is Action.APPLY:
            applier.apply(plan)
            self._made += plan.changes
        return plan

    def _record_history(self, plan: Plan) -> None:
        node_id, record = self._request.node_id, self._history.record(plan.missing)
        if record != self._request.histories.get(node_id, ""):
            try:
                alter_configs(self._client, Resource(BROKER, str(node_id)), {HISTORY_KEY: record})
            except RefusedError as error:
                if is_temporary(error):
                    raise
                plan.warnings.append(
                    f"a restart may bring deleted users, ACLs and schemas back: {HISTORY_KEY}: {error}"
                )


def _registry(request: ApplyRequest) -> Registry:
    file = os.environ.get(COMMAND_CONFIG, "").strip() if request.reads_environment else ""
    properties = read_properties(file) if file else {}
    named = os.environ.get(SCHEMA_REGISTRY, "").strip() if request.reads_environment else ""
    if url := named or properties.get(REGISTRY_URL) or request.registry_url:
        return Registry(url, access_of(properties))
    raise ClientError(
        f"The file has schemas, but this node has no registry: set gateway.registry.port or ${SCHEMA_REGISTRY}. "
        "If the port is set, `barnabas doctor` and the log say why it is not served"
    )


class NodeGoneError(Exception):
    """Raised when the node has closed its connection to this process. The process cannot reconnect by itself."""


class _NodeClient(Client):
    """A client that sends every request to the local node.

    The node forwards the requests that are meant for the controller or for another broker.
    """

    def __init__(self, connected: socket.socket, node_id: int) -> None:
        super().__init__([NODE])
        self._unused = [connected]
        self._node_id = node_id

    def ask[M: Message](
        self, request: Message, response_type: type[M], to: int = ANYONE, *, newest: int | None = None, oldest: int = 0
    ) -> M:
        if to < 0 or to == self._node_id:
            return self.ask_at(NODE, request, response_type, newest, oldest)
        send_to_node(PeerRequest(to, request))
        response, _ = receive_from_node()
        if not isinstance(response, response_type):
            raise BrokerUnavailableError(f"broker {to}: {response}")
        return response

    def _open(self, address: Address) -> Connection:
        if not self._unused:
            raise NodeGoneError
        return Connection(address, "barnabas-apply", self._clock, self._due(), OPEN, connected=self._unused.pop())
