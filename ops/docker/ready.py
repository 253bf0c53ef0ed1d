"""The image's HEALTHCHECK: exits with 0 if the container's node serves clients, otherwise with 1 and the reason.

It requests /readyz or, if metrics are disabled, connects to a listener as a client would. The addresses come from the
container's variables, or else from the settings that the node was started with. It runs every 5 s, so it imports
little. In a container that runs a schema registry or a REST proxy instead of a node, it checks that service.
"""

import contextlib
import os
import re
import socket
import struct
import sys
from collections.abc import Iterator, Mapping
from itertools import chain
from pathlib import Path

TIMEOUT_S = 3.0
DEFAULT_PORT = "9404"
ANY_HOST = ("", "0.0.0.0", "::")
# ApiVersions v0: every node answers it, and clients also send ApiVersions first.
HELLO = struct.pack(">ihhih", 10, 18, 0, 1, -1)


# For each command: its variable prefix, its port, and a path that it can serve only if it reaches the cluster.
SERVICES = {"registry": ("SCHEMA_REGISTRY", "8081", "/subjects?limit=1"), "rest": ("KAFKA_REST", "8082", "/brokers")}


def main() -> int:
    settings = from_environment(os.environ)
    reason = why_not(settings)
    if reason is not None and not says_enough(settings):
        of_services = (why_no_service(words, environ) for words, environ, _ in running(*SERVICES))
        reason = next(chain(map(why_not, of_running_nodes()), of_services), reason)
    sys.stdout.write(f"{reason or 'ready'}\n")
    return 1 if reason else 0


def says_enough(settings: Mapping[str, str]) -> bool:
    """Variables override the file, so the file need not be read if they set everything."""
    return "metrics.port" in settings and (has_metrics(settings) or "listeners" in settings)


def has_metrics(settings: Mapping[str, str]) -> bool:
    return settings.get("metrics.port", DEFAULT_PORT).strip() not in ("", "0", "-1")


def why_not(settings: Mapping[str, str]) -> str | None:
    if has_metrics(settings):
        return why_metrics_say_not(settings.get("metrics.host", "").strip(), settings.get("metrics.port", DEFAULT_PORT))
    if any(
        "BARNABAS_DELAYS_READINESS" in environ for _, environ, _ in running("apply-for-node", program="/__main__.py")
    ):
        return "the cluster file is not applied yet"
    return why_no_client_is_served(settings)


def why_metrics_say_not(host: str, port: str) -> str | None:
    try:
        status, text = get(host, port, "/readyz")
    except (OSError, ValueError) as error:
        return f"port {port}: {error}"
    return None if status == "200" else text or f"port {port} answers {status}"


def why_no_service(words: list[str], environ: Mapping[str, str]) -> str | None:
    """A 401 response counts as healthy. An https port only has to accept the connection."""
    prefix, port, path = SERVICES[words[2]]
    own = environ.get(f"{prefix}_PORT", "")
    listener = from_overrides(words).get("listeners") or environ.get(f"{prefix}_LISTENERS", "")
    match = re.match(r"\s*(https?)://\[?([^,]*?)\]?:([0-9]+)/?\s*(,|$)", listener.lower())
    scheme, host, port = match.groups()[:3] if match else ("http", "", own if own.isdecimal() else port)
    port = next(iter(re.findall(r" --port[ =]([0-9]+)", " ".join(words))), port)
    try:
        if scheme == "https":
            connect(host, port).close()
            return None
        status, text = get(host, port, path)
    except (OSError, ValueError) as error:
        return f"port {port}: {error}"
    return None if status in ("200", "401") else text or f"port {port} answers {status}"


def connect(host: str, port: str) -> socket.socket:
    return socket.create_connection(("127.0.0.1" if host in ANY_HOST else host, int(port)), TIMEOUT_S)


def get(host: str, port: str, path: str) -> tuple[str, str]:
    """Returns the status and the text of the answer."""
    with connect(host, port) as connection:
        connection.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n".encode())
        answer = b"".join(iter(lambda: connection.recv(65536), b"")).decode(errors="replace")
    head, _, text = answer.partition("\r\n\r\n")
    return "".join(head.split(" ", 2)[1:2]), text.strip()


def why_no_client_is_served(settings: Mapping[str, str]) -> str | None:
    written = settings.get("listeners") or settings.get("advertised.listeners") or "PLAINTEXT://:9092"
    reason = "metrics are switched off, and no listener is known"
    for entry in written.split(","):
        match = re.fullmatch(r"\s*[^:]*://\[?(.*?)\]?:([0-9]+)\s*", entry)
        if match is None or match[2] == "0":
            continue
        try:
            with connect(match[1] if "listeners" in settings else "", match[2]) as connection:
                connection.sendall(HELLO)
                if connection.recv(4):
                    return None
            reason = f"{entry} gives no answer"
        except OSError as error:
            reason = f"{entry}: {error}"
    return reason


def from_environment(environ: Mapping[str, str]) -> dict[str, str]:
    """Returns the settings that the check needs, read as config/variables.py reads them."""
    settings: dict[str, str] = {}
    for key in ("metrics.port", "metrics.host", "listeners", "advertised.listeners"):
        name = key.upper().replace(".", "_")
        for variable in (f"KAFKA_CFG_{name}", f"KAFKA_{name}"):
            value = environ.get(variable)
            # Kubernetes sets this to tcp://... for a service named kafka-metrics. An empty port disables metrics.
            if value if key != "metrics.port" else value is not None and "://" not in value:
                settings[key] = str(value)
    return settings


def of_running_nodes() -> Iterator[dict[str, str]]:
    """Yields the settings of each node in this container, merged from its file, variables and --override."""
    for words, environ, folder in running("serve"):
        yield {**from_files(words, folder), **from_environment(environ), **from_overrides(words)}


def running(*commands: str, program: str = "/barnabas") -> Iterator[tuple[list[str], dict[str, str], Path]]:
    """Yields the command line, the variables and the folder of each such command in this container."""
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            words = [word.decode(errors="replace") for word in (folder / "cmdline").read_bytes().split(b"\0")[:-1]]
            words = [word for word in words if word != "-P"]
            if len(words) < 3 or not words[1].endswith(program) or words[2] not in commands:
                continue
            if os.stat(folder / "ns/net") != os.stat("/proc/self/ns/net"):
                continue
            entries = (folder / "environ").read_bytes().decode(errors="replace").split("\0")
            yield words, dict(entry.split("=", 1) for entry in entries if "=" in entry), folder / "cwd"


def from_files(words: list[str], folder: Path) -> dict[str, str]:
    settings: dict[str, str] = {}
    for word in words[3:]:
        with contextlib.suppress(OSError):
            if not word.startswith("-") and "=" not in word:
                text = (folder / word).read_text(errors="replace")
                settings |= dict(re.findall(r"^[ \t]*([a-z.]+)[ \t]*[=:][ \t]*(.*?)[ \t]*$", text, re.MULTILINE))
    return settings


def from_overrides(words: list[str]) -> dict[str, str]:
    pairs = [word.removeprefix("--override=").split("=", 1) for word in words[3:]]
    return {pair[0]: pair[1] for pair in pairs if len(pair) == 2}


if __name__ == "__main__":
    sys.exit(main())
