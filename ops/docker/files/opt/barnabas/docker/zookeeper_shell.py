"""zookeeper-shell HOST:PORT[/CHROOT] ls|get PATH, which health checks use to look for brokers."""

import logging
import sys

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException, NoNodeError
from kazoo.handlers.threading import KazooTimeoutError


def main(arguments: list[str]) -> int | str:
    """Returns 0, or the reason for a failure."""
    if len(arguments) != 3 or arguments[1] not in ("ls", "get"):
        return "USAGE: zookeeper-shell HOST:PORT[/CHROOT] ls|get PATH. Other commands are not served"
    address, command, path = arguments
    logging.getLogger("kazoo").setLevel(logging.CRITICAL)
    try:
        client = KazooClient(address)
        client.start()
        try:
            if command == "ls":
                text = f"[{', '.join(sorted(client.get_children(path)))}]"
            else:
                text = (client.get(path)[0] or b"null").decode(errors="replace")
        finally:
            client.stop()
    except NoNodeError:
        return f"Node does not exist: {path}"
    except (KazooException, KazooTimeoutError, ValueError) as error:
        return f"ZooKeeper at {address}: {str(error) or type(error).__name__}"
    sys.stdout.write(f"{text}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
