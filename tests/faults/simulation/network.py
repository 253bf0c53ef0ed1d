"""The network between the machines of a simulation: TCP as processes see it.

Data on one connection arrives in order and intact, or not at all; there is no order between connections. Links have
delays, and each direction can be cut: bytes then wait, as with TCP retransmission, until the link is restored or one
side gives up. When a process dies, its kernel resets its connections. A machine without power is silent, and after its
restart resets the connections on which it receives data. Data written before a connection is abandoned or its process
dies still arrives, perhaps late, because the kernel has it (`Life.lingers`).

A *distant* host has a `Link` with a longer delay and a limited rate. Its connections share it, packet by packet.
"""

from __future__ import annotations

import asyncio
import random
from collections import deque
from collections.abc import Callable
from contextvars import copy_context
from typing import Any, Final, NamedTuple

from common.tcp_info import TCP_INFO_FIELDS
from tests.faults.simulation.loop import LIFE, Life, VirtualLoop

SYN_RETRY_S: Final = 1.0
SYN_TRIES: Final = 60
FIN: Final = "fin"
RST: Final = "rst"
PIECE_BYTES: Final = 64 * 1024
PACKET_S: Final = 0.01
"""A packet has the bytes that its link sends in this time. Real sizes would only cost CPU time."""


class Link(NamedTuple):
    round_trip_s: float
    bytes_per_s: float
    """In each direction."""


class Host:
    def __init__(self, address: str) -> None:
        self.address = address
        self.is_up = True
        self.listeners: dict[int, _Listener] = {}
        self.next_port = 20_000


class BoundSocket:
    """The part of a socket that a server needs while it is bound but not yet listening."""

    def __init__(self, host: Host, port: int) -> None:
        self.host = host
        self.port = port

    def getsockname(self) -> tuple[str, int]:
        return self.host.address, self.port

    def setblocking(self, _: bool) -> None:
        pass

    def setsockopt(self, *_: int) -> None:
        pass

    def listen(self, _: int) -> None:
        pass

    def close(self) -> None:
        self.host.listeners.pop(self.port, None)


class _Listener:
    def __init__(self, bound: BoundSocket, factory: Callable[[], Any], life: Life) -> None:
        self._bound = bound
        self.factory = factory
        self.life = life
        self.context = copy_context()

    def close(self) -> None:
        if self._bound.host.listeners.get(self._bound.port) is self:
            del self._bound.host.listeners[self._bound.port]

    async def wait_closed(self) -> None:
        pass


class Network:
    def __init__(self, loop: VirtualLoop, rng: random.Random) -> None:
        self.loop = loop
        self.rng = rng
        self.hosts: dict[str, Host] = {}
        self.cuts: dict[tuple[str, str], bool] = {}
        """Directions in which nothing arrives, and whether each cut is lasting."""
        self.closed_ports: set[tuple[str, int]] = set()
        """The addresses for which a firewall drops all incoming packets."""
        self.delay_s = (0.0002, 0.002)
        self.slow: dict[tuple[str, str], float] = {}
        """Additional seconds at most, by direction."""
        self.distant: dict[str, Link] = {}
        """By host. Distance is no fault, so `heal` keeps it."""
        self._busy_until_s: dict[tuple[str, bool], float] = {}
        self.ends: dict[End, None] = {}
        self.messages = 0
        """A checksum of the messages that arrived, with their times and destinations."""
        self._ports = 40_000

    def host(self, address: str) -> Host:
        return self.hosts.setdefault(address, Host(address))

    def delay(self, source: str, target: str) -> float:
        shortest_s, longest_s = self.delay_s
        delay = shortest_s + (longest_s - shortest_s) * self.rng.random()
        if self.distant and (link := self.link(source, target)):
            delay += link.round_trip_s / 2
        extra = self.slow.get((source, target)) if self.slow else None
        return delay if extra is None else delay + self.rng.uniform(0, extra)

    def link(self, source: str, target: str) -> Link | None:
        return None if source == target else self.distant.get(source) or self.distant.get(target)

    def reserve(self, source: str, target: str, duration_s: float) -> float:
        """Queues a packet on the link between the hosts, and returns when it has passed."""
        direction = (source, True) if source in self.distant else (target, False)
        end_s = self._busy_until_s[direction] = max(self.loop.now, self._busy_until_s.get(direction, 0)) + duration_s
        return end_s

    # For the machines.

    def bind(self, address: str | None, port: int) -> BoundSocket:
        assert address is not None
        host = self.host(address)
        if port in host.listeners:
            raise OSError(98, f"cannot listen on {address}:{port}: Address already in use")
        if port == 0:
            host.next_port += 1
            port = host.next_port
        return BoundSocket(host, port)

    def bind_all(self, address: str | None, port: int) -> list[BoundSocket]:
        return [self.bind(address, port)]

    async def serve(self, factory: Callable[[], Any], bound: BoundSocket) -> _Listener:
        life = LIFE.get()
        assert life is not None
        listener = bound.host.listeners[bound.port] = _Listener(bound, factory, life)
        return listener

    async def connect(self, factory: Callable[[], Any], address: str, port: int) -> tuple[End, Any]:
        life = LIFE.get()
        assert life is not None
        host = self.host(address)
        for _ in range(SYN_TRIES):
            await asyncio.sleep(self.delay(life.host, address))
            if host.is_up and not self.is_blocked(life.host, address, port) and (address, life.host) not in self.cuts:
                break
            await asyncio.sleep(SYN_RETRY_S)
        else:
            raise TimeoutError(f"no answer from {address}:{port}")
        listener = host.listeners.get(port)
        if listener is None or listener.life.is_dead:
            await asyncio.sleep(self.delay(address, life.host))
            raise ConnectionRefusedError(111, f"{address}:{port} refused the connection")
        self._ports += 1
        there = End(self, listener.life, address, life.host, self._ports, listener.context.copy())
        here = End(self, life, life.host, address, port, copy_context())
        there.peer, here.peer = here, there
        self.ends[there] = self.ends[here] = None
        self.loop.call_soon(there.begin, listener.factory, context=there.context)
        try:
            await asyncio.sleep(self.delay(address, life.host))
        except BaseException:
            here.abort()
            raise
        if here.is_closed:
            raise ConnectionResetError(104, f"{address}:{port} reset the connection")
        protocol = factory()
        here.protocol = protocol
        protocol.connection_made(here)
        here.resume_reading()
        return here, protocol

    # Faults.

    def cut(self, source: str, target: str, *, is_lasting: bool = False) -> None:
        """Only `heal` ends a lasting cut, so it outlives other faults of the same link."""
        self.cuts[source, target] = is_lasting or self.cuts.get((source, target), False)

    def is_blocked(self, source: str, target: str, port: int) -> bool:
        return (source, target) in self.cuts or (source != target and (target, port) in self.closed_ports)

    def heal(self) -> None:
        self.cuts.clear()
        self.closed_ports.clear()
        self.slow.clear()
        for end in list(self.ends):
            end.schedule()

    def restore_link(self, source: str, target: str) -> None:
        is_lasting = self.cuts.get((source, target), False)
        if not is_lasting:
            self.cuts.pop((source, target), None)
        for end in list(self.ends):
            end.schedule()

    def process_died(self, life: Life, *, with_power: bool) -> None:
        """Called after its life was marked dead. After a power failure, the peers are not notified."""
        host = self.host(life.host)
        host.is_up = with_power
        for port in [port for port, each in host.listeners.items() if each.life is life]:
            del host.listeners[port]
        for end in [end for end in self.ends if end.life is life]:
            end.vanish(tells=with_power)

    def reset(self, end: End) -> None:
        """A connection breaks, for both sides."""
        if end.peer is not None:
            end.peer.put(RST, urgent=True)
        end.put(RST, urgent=True)


class _SocketStatistics:
    """The part of a socket that reports TCP_INFO. The peer's window just fills the link, or is closed."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self.acked_bytes = 0
        self.busy_s = 0.0
        self.window_full_s = 0.0

    def fileno(self) -> int:
        return -1

    def setsockopt(self, *_: int) -> None:
        pass

    def getsockopt(self, *_: int) -> bytes:
        round_trip_s, rate = self._link
        round_trip_us, busy_us, window_full_us = round_trip_s * 1e6, self.busy_s * 1e6, self.window_full_s * 1e6
        fields = round_trip_us, self.acked_bytes, round_trip_us, rate, busy_us, window_full_us, rate * round_trip_s
        return TCP_INFO_FIELDS.pack(*map(int, fields))


class End(asyncio.Transport):
    """One side of a connection, and the pipe from it to the other."""

    def __init__(self, network: Network, life: Life, host: str, peer_host: str, peer_port: int, context: Any) -> None:
        link = network.link(host, peer_host)
        self._statistics = link and _SocketStatistics(link)
        super().__init__({"peername": (peer_host, peer_port), "sockname": (host, 0), "socket": self._statistics})
        self._busy_since_s = 0.0
        self._window_full_since_s: float | None = None
        self._has_reserved = False
        """Whether the first item of the queue is a packet that has its turn on the link."""
        self._peer_port = peer_port
        self._network = network
        self.life = life
        self.host = host
        self.context = context
        self.protocol: Any = None
        self.peer: End | None = None
        self._peer_host = peer_host
        self._queue: deque[tuple[float, bytes | str]] = deque()
        self._queued_bytes = 0
        self._last_due = 0.0
        self._timer: asyncio.TimerHandle | None = None
        self._is_reading = False
        self._is_paused = False
        self._high = 64 * 1024
        self.is_closed = False
        """For the process of this side."""

    def begin(self, factory: Callable[[], Any]) -> None:
        """The server's side is accepted."""
        if self.is_closed:
            return
        self.protocol = factory()
        self.protocol.connection_made(self)
        self.resume_reading()

    # As a transport.

    def set_protocol(self, protocol: Any) -> None:
        self.protocol = protocol

    def write(self, data: Any) -> None:
        if not self.is_closed and not self.life.is_dead and data:
            self.put(bytes(data))

    def writelines(self, list_of_data: Any) -> None:
        self.write(b"".join(list_of_data))

    def write_eof(self) -> None:
        self.put(FIN)

    def can_write_eof(self) -> bool:
        return True

    def get_write_buffer_size(self) -> int:
        return self._queued_bytes

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        self._high = 64 * 1024 if high is None else high

    def is_closing(self) -> bool:
        return self.is_closed

    def is_reading(self) -> bool:
        return self._is_reading

    def pause_reading(self) -> None:
        self._is_reading = False

    def resume_reading(self) -> None:
        self._is_reading = True
        if self.peer is not None:
            self.peer.schedule()

    def close(self) -> None:
        if not self.is_closed:
            self.put(FIN)
            self._close(None)

    def abort(self) -> None:
        if not self.is_closed:
            self.put(RST, urgent=not self.life.lingers)
            self._close(None)

    def _close(self, error: Exception | None) -> None:
        self.is_closed = True
        if self.protocol is not None:
            self._network.loop.call_soon(self._lose_connection, error, context=self.context)

    def _lose_connection(self, error: Exception | None) -> None:
        """Drops the reference to the protocol, as real transports do."""
        protocol, self.protocol = self.protocol, None
        protocol.connection_lost(error)

    def vanish(self, *, tells: bool) -> None:
        """The process is gone."""
        if not self.is_closed:
            self.is_closed = True
            if tells:
                self.put(RST, urgent=not self.life.lingers)
        if not tells:
            self._queue.clear()

    # The pipe.

    def put(self, item: bytes | str, *, urgent: bool = False) -> None:
        network = self._network
        if urgent:
            self._queue.clear()
            self._queued_bytes = 0
        if not self._queue:
            self._busy_since_s = network.loop.now
        due = max(self._last_due, network.loop.now + network.delay(self.host, self._peer_host))
        self._last_due = due
        if network.distant and isinstance(item, bytes) and (link := network.link(self.host, self._peer_host)):
            size = int(link.bytes_per_s * PACKET_S)
            self._queue.extend((due, item[start : start + size]) for start in range(0, len(item), size))
        else:
            self._queue.append((due, item))
        if isinstance(item, bytes):
            self._queued_bytes += len(item)
            if self._queued_bytes > self._high and not self._is_paused and self.protocol is not None:
                self._is_paused = True
                self.protocol.pause_writing()
        self.schedule()

    def _is_blocked(self) -> bool:
        return self._network.is_blocked(self.host, self._peer_host, self._peer_port)

    def schedule(self) -> None:
        if self._queue and self._timer is None and not self._is_blocked():
            self._timer = self._network.loop.at(self._queue[0][0], self._pump)

    def _pump(self) -> None:
        self._timer = None
        network, peer = self._network, self.peer
        assert peer is not None
        while self._queue and self._queue[0][0] <= network.loop.now:
            if self._is_blocked():
                return  # `restore_link` resumes the delivery.
            is_open = not peer.is_closed and not peer.life.is_dead
            if is_open and not peer._is_reading and self._queue[0][1] != RST:
                self._window_full_since_s = self._window_full_since_s or network.loop.now
                return  # `resume_reading` resumes the delivery.
            if network.distant and not self._has_reserved and self._wait_for_link():
                break
            self._has_reserved = False
            _, item = self._queue.popleft()
            self._sent(item)
            if is_open:
                network.messages = hash((network.messages, network.loop.now, self._peer_port, len(item)))
                network.loop.current = peer.life
                peer.context.run(peer.arrived, item)
            elif isinstance(item, bytes) and network.host(peer.host).is_up and not self.is_closed:
                peer.put(RST, urgent=True)
            if item in (FIN, RST):
                network.ends.pop(self, None)
        self.schedule()

    def _wait_for_link(self) -> bool:
        """Delays the first item until it has passed the link. Returns False if there is none."""
        link = self._network.link(self.host, self._peer_host)
        if link is not None:
            _, item = self._queue[0]
            self._queue[0] = self._network.reserve(self.host, self._peer_host, len(item) / link.bytes_per_s), item
            self._has_reserved = True
        return self._has_reserved

    def _sent(self, item: bytes | str) -> None:
        if isinstance(item, bytes):
            self._queued_bytes -= len(item)
            if self._statistics is not None:
                now_s = self._network.loop.now
                self._statistics.acked_bytes += len(item)
                self._statistics.busy_s += now_s - self._busy_since_s
                self._statistics.window_full_s += now_s - (self._window_full_since_s or now_s)
                self._busy_since_s, self._window_full_since_s = now_s, None
        if self._is_paused and self._queued_bytes <= self._high // 4 and not self.is_closed and not self.life.is_dead:
            self._is_paused = False
            if self.protocol is not None:
                self._network.loop.call_soon(self.protocol.resume_writing, context=self.context)

    def arrived(self, item: bytes | str) -> None:
        """Called on the receiving side, in its context."""
        try:
            if item == RST:
                self._close(ConnectionResetError(104, "Connection reset by peer"))
            elif item == FIN:
                if self.protocol is None or not self.protocol.eof_received():
                    self.close()
            else:
                assert isinstance(item, bytes)
                self._take(item)
        except Exception as error:
            self._network.loop.call_exception_handler({"message": "a protocol failed", "exception": error})
            self.abort()

    def _take(self, data: bytes) -> None:
        if not isinstance(self.protocol, asyncio.BufferedProtocol):
            self.protocol.data_received(data)
            return
        view = memoryview(data)
        while view and not self.is_closed:
            with memoryview(self.protocol.get_buffer(-1)) as buffer:
                size = min(len(buffer), len(view), PIECE_BYTES)
                buffer[:size] = view[:size]
            view = view[size:]
            self.protocol.buffer_updated(size)
