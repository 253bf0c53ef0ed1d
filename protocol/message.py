"""The basic types for protocol messages.

- `Message` is the base class of all messages.
- `MessageSpec` holds a message's properties.
- `Encoder`, `Decoder` and their variants are the types of the generated codecs.

`protocol.schema` explains how to declare a message, and encodes and decodes it.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Sequence
from typing import Any, ClassVar, Literal, NamedTuple

import msgspec

from protocol.fields import Versions
from protocol.wire import Buffer

type RecordBytes = Buffer | Sequence[Buffer] | None
"""The value of a records field. Decoding gives a memoryview; for encoding, it may also be a sequence of buffers."""

type Kind = Literal["request", "response", "header", "data", "metadata", "coordinator-key", "coordinator-value"]


class EncodeError(ValueError):
    """Raised when a message cannot be encoded: a value is out of range, or is null where the version does
    not allow it.
    """


class UnsupportedVersionError(EncodeError):
    """The requested version of a message does not exist, or cannot carry the value of one of the fields."""


class MessageSpec:
    """The properties of a message type as a whole, rather than of one field. `name` is the name of the message's
    class.
    """

    __slots__ = ("flexible", "key", "kind", "latest_unstable", "listeners", "name", "versions")

    def __init__(
        self,
        kind: Kind,
        key: int | None,
        versions: str,
        flexible: str,
        listeners: tuple[str, ...] = (),
        latest_unstable: bool = False,
    ) -> None:
        self.kind = kind
        self.key = key
        self.versions = Versions.parse(versions)
        flexible_versions = Versions.parse(flexible)
        self.flexible = None if flexible == "none" else flexible_versions.lowest
        self.listeners = listeners
        self.latest_unstable = latest_unstable
        self.name = ""

    def __set_name__(self, owner: type, attribute: str) -> None:
        self.name = owner.__name__

    def is_flexible(self, version: int) -> bool:
        return self.flexible is not None and version >= self.flexible


def request(
    *, key: int, versions: str, flexible: str, listeners: tuple[str, ...], latest_unstable: bool = False
) -> MessageSpec:
    return MessageSpec("request", key, versions, flexible, listeners, latest_unstable)


def response(*, key: int, versions: str, flexible: str) -> MessageSpec:
    return MessageSpec("response", key, versions, flexible)


def header(*, versions: str, flexible: str) -> MessageSpec:
    return MessageSpec("header", None, versions, flexible)


def data(*, versions: str, flexible: str) -> MessageSpec:
    return MessageSpec("data", None, versions, flexible)


def metadata(*, key: int, versions: str, flexible: str) -> MessageSpec:
    return MessageSpec("metadata", key, versions, flexible)


def coordinator_key(*, key: int, versions: str, flexible: str) -> MessageSpec:
    return MessageSpec("coordinator-key", key, versions, flexible)


def coordinator_value(*, key: int, versions: str, flexible: str) -> MessageSpec:
    return MessageSpec("coordinator-value", key, versions, flexible)


class Message(msgspec.Struct, kw_only=True, gc=False):
    """The base class for all messages, and for the structs inside them.

    Build messages with keyword arguments; only codecs and fast paths pass fields by position. Messages contain no
    reference cycles, so Python's garbage collector does not track them (`gc=False`).

    A newer peer may send tagged fields that this software does not know. Decoding stores them in
    `unknown_tagged_fields`, and encoding writes them out again.
    """

    SPEC: ClassVar[MessageSpec]

    unknown_tagged_fields: dict[int, bytes] | None = None


type Encoder = Callable[[Any, list[Buffer], list[int]], None]
"""A generated encoder, called as `encoder(message, parts, cuts)`.

The encoder appends the encoded pieces to `parts`. These pieces are later copied into one buffer. If a piece should not
be copied, the encoder appends that piece's index to `cuts`.
"""

type EncoderInSteps = Callable[[Any, list[Buffer], list[int]], Iterator[None]]
"""An `Encoder` that is a generator and yields after each list element, so that a large message does not block the event
loop.
"""


class Decoder(NamedTuple):
    function: Callable[[Any, int], tuple[Any, int]]
    wants_view: bool  # for data with records; other data decodes faster from bytes


type DecoderInSteps = Callable[[Any, int], Generator[None, None, tuple[Any, int]]]
"""A generated decoder that yields after each list element, and finally returns the message and its end position."""
