"""The messages between tests and the node that serves them: MessagePack behind its length, over pairs of sockets.

The node answers each request with `Response` or `Failure`. Both ends are of one installation, so there are no versions.
"""

from __future__ import annotations

from typing import Final

import msgspec

LENGTH_BYTES: Final = 4
TOKEN: Final = b"\0"
"""What goes with the end of a pair of sockets to the node, and comes back when it has arrived."""


class Record(msgspec.Struct, frozen=True, gc=False):
    """A record as it lies in a topic. `timestamp` is in milliseconds."""

    topic: str
    partition: int
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]


class Start(msgspec.Struct, tag=True):
    """Starts the node. This is said once, before anything else. The answer is a list of its clients' endpoints."""

    settings: dict[str, str]
    cluster_id: str
    directory: str
    """The folder of the node, which it removes when nobody needs it any more."""
    parent: int
    """The id of the process without which nobody needs the node."""
    peers: dict[int, list[int]] = {}
    """The ports of the other nodes of its cluster, by node."""


class Stop(msgspec.Struct, tag=True):
    """Stops the node in good order. Its data stays."""


class Reset(msgspec.Struct, tag=True):
    """Removes whatever clients have made since the start, and all faults."""


class CreateTopic(msgspec.Struct, tag=True):
    topic: str
    partitions: int
    replication_factor: int
    settings: dict[str, str]


class Topics(msgspec.Struct, tag=True):
    """Asks for the names of the topics that clients have made."""


class Leaders(msgspec.Struct, tag=True):
    """Asks for leader epoch and leader of each partition of a topic; -1 is nobody. A topic that is missing has no
    partitions. With `creates` it is created."""

    topic: str
    creates: bool = False


class Produce(msgspec.Struct, tag=True):
    """Appends a record. The answer is its offset, or None from a node that does not lead the partition."""

    topic: str
    partition: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]


class Read(msgspec.Struct, tag=True):
    """Asks for the records of partitions, each from an offset on. None says that the node does not lead all of them."""

    topic: str
    offsets: dict[int, int]
    uncommitted: bool = False
    """Whether to return records of transactions that are open or were aborted, too."""


class Decode(msgspec.Struct, tag=True):
    """Asks for the JSON of a key or a value that has a schema's id."""

    registry_url: str
    data: bytes


class Encode(msgspec.Struct, tag=True):
    """Asks for the bytes of a JSON value: under `schema`, which is registered, or under the subject's latest."""

    registry_url: str
    json: bytes
    subject: str
    schema: str | None
    message: str | None


class Committed(msgspec.Struct, tag=True):
    """Asks for what a group has committed, as (topic, partition, offset). None says that this node does not know."""

    group: str


class Shares(msgspec.Struct, tag=True):
    """Asks for the partitions of a share group whose state the node coordinates. The answer is a list of `Share`."""

    group: str


class Share(msgspec.Struct):
    topic: str
    partition: int
    start_offset: int
    """The first offset that is neither accepted nor set aside."""
    done: list[tuple[int, int]]
    """The first and last offset of each later run that is."""


class ConfigureGroup(msgspec.Struct, tag=True):
    group: str
    settings: dict[str, str]


class Groups(msgspec.Struct, tag=True):
    """Asks for the groups that the node coordinates."""


class ActiveController(msgspec.Struct, tag=True):
    """Asks who leads the metadata quorum, as far as the node knows."""


class Fault(msgspec.Struct, tag=True):
    """Has something go wrong with requests of clients, as often as `times` says; None is for as long as it stands."""

    api: str
    """The name or the number of an API."""
    error: str = ""
    """The name or the number of the error code that is answered."""
    delay_s: float = 0.0
    disconnects: bool = False
    is_late: bool = False
    """Whether the connection is closed in place of the answer, when the request has had its effect."""
    times: int | None = None
    client_id: str | None = None


class ClearFaults(msgspec.Struct, tag=True):
    pass


class Cut(msgspec.Struct, tag=True):
    """Says whom the node does not reach from now on, in place of what was said before."""

    nodes: list[int]
    clients: bool


Request = (
    Start
    | Stop
    | Reset
    | CreateTopic
    | Topics
    | Leaders
    | Produce
    | Read
    | Decode
    | Encode
    | Committed
    | Shares
    | ConfigureGroup
    | Groups
    | ActiveController
    | Fault
    | ClearFaults
    | Cut
)


class Response(msgspec.Struct, tag=True):
    result: msgspec.Raw


class Failure(msgspec.Struct, tag=True):
    message: str


def framed(message: object) -> bytes:
    data = msgspec.msgpack.encode(message)
    return len(data).to_bytes(LENGTH_BYTES, "big") + data
