"""Starts Testcontainers' KafkaContainer, prints its bootstrap server, and stops it when standard input ends.

start_kafka.py IMAGE [METHOD]..., run by a Python of its own, which has the module.
"""

import sys

from testcontainers.kafka import KafkaContainer  # type: ignore[import-not-found]


def main() -> None:
    container = KafkaContainer(sys.argv[1])
    for method in sys.argv[2:]:
        getattr(container, method)()
    # Published on this host only.
    container.ports = dict.fromkeys(container.ports, ("127.0.0.1", None))
    with container:
        sys.stdout.write(f"bootstrap {container.get_bootstrap_server()}\n")
        sys.stdout.flush()
        sys.stdin.read()


if __name__ == "__main__":
    main()
