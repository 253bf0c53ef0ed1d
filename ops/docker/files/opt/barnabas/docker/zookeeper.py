"""A stub for tools that start ZooKeeper in the same container as a node and wait for its port.

No ZooKeeper runs: the node stores its own metadata. The stub's response tells the start script that the node runs
alone. `ruok` gets ZooKeeper's usual response; real clients are disconnected.
"""

import contextlib
import re
import socketserver
import sys
from pathlib import Path

NAME = b"Barnabas, in place of ZooKeeper\n"
ANSWERS = {b"ruok": b"imok", b"srvr": NAME, b"stat": NAME}


class Handler(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        self.request.settimeout(5)
        with contextlib.suppress(OSError):
            self.request.sendall(ANSWERS.get(self.request.recv(4), b""))


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True


def main() -> None:
    port = 2181
    if len(sys.argv) > 1:
        text = Path(sys.argv[1]).read_text(errors="replace")
        port = int((re.findall(r"^\s*clientPort\s*[=:]\s*(\d+)", text, re.MULTILINE) or [port])[-1])
    with Server(("0.0.0.0", port), Handler) as server:
        # Tools wait for the phrases "binding to port" and "Creating new log file".
        sys.stdout.write(f"no ZooKeeper is needed, and none runs here: only its port is open, binding to port {port}\n")
        sys.stdout.write("Creating new log file: none, the node keeps its metadata itself\n")
        sys.stdout.flush()
        server.serve_forever()


if __name__ == "__main__":
    main()
