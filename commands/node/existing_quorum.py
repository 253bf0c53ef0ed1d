"""Keeps `format --standalone` from starting a second quorum for a cluster that is already running.

This could happen when an operator rebuilds the cluster's first machine by repeating the original setup commands. The
new node would elect itself, and its empty metadata log could replace the logs of the other controllers.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Final

from admin.node_file import NodeFile
from client.addresses import Address
from client.client import CONTROLLERS, Client
from client.errors import ClientError
from client.settings import Settings, settings_of
from config.node_config import NodeConfig
from config.single_node import other_controllers
from protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from storage.checkpoints import META_PROPERTIES

SETTINGS: Final = Settings(request_timeout_s=3, api_timeout_s=3, contact_timeout_s=3, setup_timeout_s=3)


def problem_with_existing_quorum(file: str, config: NodeConfig, cluster_id: str) -> str | None:
    if not config.is_controller or os.path.exists(f"{config.metadata_log_dir}/{META_PROPERTIES}"):
        return None
    request = DescribeClusterRequest(endpoint_type=CONTROLLERS)
    for address in (Address(each.host, each.port) for each in other_controllers(config)):
        with suppress(ClientError):  # The other nodes of a new cluster do not run yet.
            properties = NodeFile(file, config).client_properties([address], of_controllers=True)
            with Client([address], settings_of(properties, SETTINGS), of_controllers=True) as client:
                response = client.ask_at(address, request, DescribeClusterResponse, oldest=1)
            # A node that still waits for the first one knows no controllers.
            if response.cluster_id == cluster_id and response.brokers:
                return (
                    f"cluster {cluster_id} already runs at {address}, and --standalone would replace its metadata with "
                    "none. To join it, use --no-initial-controllers"
                )
    return None
