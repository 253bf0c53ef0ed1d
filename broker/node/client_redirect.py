"""Makes clients move to other brokers when this broker is cut off from the cluster.

A broker that is cut off does not learn that other brokers have taken over its partitions. It would tell its consumers
forever that there are no new records. It cannot simply stop serving reads, because it may be the last broker that is
still running. So it keeps serving, and does two things to help clients find the new leaders:

- It closes their connections now and then, which makes them ask for metadata.
- It delays its own Metadata responses, so that another broker's response arrives first.

Apache Kafka has no counterpart.
"""

from __future__ import annotations

import logging
from typing import Final

from broker.api.handlers.context import NodeServices
from broker.network.server.connection import Connection
from broker.network.server.listeners import Server
from protocol.exchange import SOFTWARE_NAME

logger = logging.getLogger(__name__)

METADATA_DELAY_S: Final = 1.0
FIRST_INTERVAL_S: Final = 3.0
FIRST_PHASE_S: Final = 20.0
"""The length of the first phase after a broker is cut off from the cluster.

A cut-off broker closes its client connections regularly, to make the clients look for other brokers. It closes them
every `FIRST_INTERVAL_S` during the first phase, and every `INTERVAL_S` afterwards. The phase is long enough for other
brokers to take over the partitions, if they can.
"""
INTERVAL_S: Final = 10.0


class ClientRedirect:
    def __init__(self, server: Server, services: NodeServices) -> None:
        self._server = server
        self._services = services
        self._since_s: float | None = None
        self._next_close_s = 0.0

    @property
    def is_active(self) -> bool:
        return self._since_s is not None

    def update(self, *, is_cut_off: bool) -> None:
        now_s = self._services.clock.monotonic()
        if not is_cut_off:
            if self.is_active:
                logger.info("This broker no longer sends its clients to other brokers.")
            self._since_s = None
            return
        if self._since_s is None:
            logger.warning(
                "This broker receives no metadata, and others may have taken over its partitions. It closes its "
                "clients' connections periodically, so that they find the new leaders."
            )
            self._since_s = now_s
        if now_s >= self._next_close_s:
            self._next_close_s = now_s + (FIRST_INTERVAL_S if now_s - self._since_s < FIRST_PHASE_S else INTERVAL_S)
            self._close_connections()

    def applies_to(self, connection: Connection) -> bool:
        return self.is_active and not self._is_internal(connection)

    def find_metadata_delay_s(self, connection: Connection) -> float:
        return METADATA_DELAY_S if self.applies_to(connection) else 0.0

    def _close_connections(self) -> None:
        for each in list(self._server.connections):
            is_child_process = not each.listener_name
            if not is_child_process and (each.awaited or not self._is_internal(each)):
                each.close_for("this broker is cut off from the cluster")

    def _is_internal(self, connection: Connection) -> bool:
        """Whether the connection is from another node or from a command such as `doctor`.

        When this broker is cut off from the cluster, it closes its clients' connections to make them try other brokers.
        Nodes and commands need this particular broker, so their connections normally stay open.

        `_close_connections` does close such a connection if it has a pending request, such as a Fetch that waits for
        new records.
        """
        is_inter_broker = connection.listener_name in ("", self._services.config.inter_broker_listener_name)
        return is_inter_broker and connection.client_software_name == SOFTWARE_NAME
