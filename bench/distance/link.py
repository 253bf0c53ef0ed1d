"""Delays the IPv4 packets between the first host and the others, until it gets SIGTERM or Ctrl-C. Needs root.

Many kernels lack netem. So each host gets a TUN device with routes to the distant hosts, and this process carries the
packets. The link queues two round trips, or 128 KiB, and drops the rest. At its end, it prints for how many round trips
TCP had data on the way, which does not count the hosts' CPU time.
"""

from __future__ import annotations

import argparse
import fcntl
import os
import random
import select
import signal
import socket
import struct
import subprocess
import sys
import time
from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from tests.support.netns import inside_namespace

TUNSETIFF, TUNSETOFFLOAD = 0x400454CA, 0x400454D0
IFF_TUN, IFF_NO_PI, IFF_VNET_HDR = 0x1, 0x1000, 0x4000
CHECKSUMS_AND_SEGMENTATION: Final = 0x3
IP_START: Final = 10
"""The size of the header with the offloads."""
WIRE_OVERHEAD: Final = 1514 / 1448
QUEUE_BYTES_MIN: Final = 128 << 10
OFFLOAD_MBIT_MIN: Final = 50
SYN: Final = 0x2


class Direction:
    def __init__(self, options: argparse.Namespace) -> None:
        self._options = options
        self._byte_s = 8e-6 * WIRE_OVERHEAD / options.mbit if options.mbit else 0.0
        self._queue_s = max(2 * options.round_trip_ms / 1000, QUEUE_BYTES_MIN * self._byte_s)
        self._free_s = 0.0
        self.packets: deque[tuple[float, bytes]] = deque()
        """Each with its time of arrival. They keep their order."""

    def add(self, packet: bytes, now_s: float) -> float | None:
        """Returns when the packet arrives, unless it is dropped."""
        options = self._options
        if self._free_s - now_s > self._queue_s or 100 * random.random() < options.loss_percent:
            return None
        self._free_s = max(self._free_s, now_s) + len(packet) * self._byte_s
        due_s: float = self._free_s + (options.round_trip_ms + random.uniform(0, options.jitter_ms)) / 2000
        self.packets.append((due_s, packet))
        return due_s


class Link:
    def __init__(self, options: argparse.Namespace) -> None:
        namespaces = dict(each.split("=") for each in options.hosts)
        first, *others = namespaces
        # A packet of 64 KiB saves CPU time, but is lost or queued as a whole.
        has_offloads = not options.loss_percent and not 0 < options.mbit < OFFLOAD_MBIT_MIN
        self._directions = outgoing, incoming = Direction(options), Direction(options)
        self._devices: dict[bytes, int] = {}
        self._direction_of: dict[int, Direction] = {}
        for address, namespace in namespaces.items():
            with inside_namespace(namespace):
                device = _open_device(address, others if address == first else [first], has_offloads=has_offloads)
            self._devices[socket.inet_aton(address)] = device
            self._direction_of[device] = outgoing if address == first else incoming
        self.busy_s = 0.0
        self._busy_until_s = 0.0

    def run(self) -> None:
        while True:
            due_s = min((each.packets[0][0] for each in self._directions if each.packets), default=None)
            wait_s = None if due_s is None else max(due_s - time.monotonic(), 0)
            for device in select.select(list(self._direction_of), [], [], wait_s)[0]:
                self._receive(device)
            for each in self._directions:
                while each.packets and each.packets[0][0] <= time.monotonic():
                    _, packet = each.packets.popleft()
                    os.write(self._devices[_destination(packet)], packet)

    def _receive(self, device: int) -> None:
        packet, now_s = os.read(device, 1 << 17), time.monotonic()
        due_s = self._direction_of[device].add(packet, now_s) if _destination(packet) in self._devices else None
        if due_s is not None and due_s > self._busy_until_s and _has_data(packet):
            self.busy_s += due_s - max(now_s, self._busy_until_s)
            self._busy_until_s = due_s


def _open_device(address: str, peers: Iterable[str], *, has_offloads: bool) -> int:
    """The device and its routes end with this process."""
    device, name = os.open("/dev/net/tun", os.O_RDWR), f"far{os.getpid()}"
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI | IFF_VNET_HDR))
    fcntl.ioctl(device, TUNSETOFFLOAD, CHECKSUMS_AND_SEGMENTATION * has_offloads)
    commands = [f"link set {name} txqueuelen 10000 up"]
    commands += [f"route add {each} dev {name} src {address} congctl cubic" for each in peers]
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)
    return device


def _destination(packet: bytes) -> bytes:
    return packet[IP_START + 16 : IP_START + 20]


def _has_data(packet: bytes) -> bool:
    """Whether it is TCP, and more than an acknowledgement."""
    if packet[IP_START + 9] != socket.IPPROTO_TCP:
        return False
    tcp_start = IP_START + 4 * (packet[IP_START] & 0xF)
    return bool(packet[tcp_start + 13] & SYN) or len(packet) > tcp_start + 4 * (packet[tcp_start + 12] >> 4)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("hosts", nargs="+", metavar="ADDRESS=NAMESPACE", help="such as 10.99.0.1=/run/netns/laptop")
    parser.add_argument("--round-trip-ms", type=float, required=True)
    parser.add_argument("--mbit", type=float, default=0, help="per second, in each direction (default: no limit)")
    parser.add_argument("--jitter-ms", type=float, default=0, help="a round trip takes up to this much longer")
    parser.add_argument("--loss-percent", type=float, default=0, help="in each direction")
    options = parser.parse_args()
    link = Link(options)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt):
        sys.stdout.write("ready\n")
        sys.stdout.flush()
        link.run()
    sys.stdout.write(f"{link.busy_s * 1000 / options.round_trip_ms:.1f}\n")


if __name__ == "__main__":
    main()
