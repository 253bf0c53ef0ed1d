"""The sender of a request to the group coordinator."""

from __future__ import annotations

from typing import NamedTuple


class ClientInfo(NamedTuple):
    client_id: str
    client_host: str
    """The address as Java shows it, with a slash in front."""
    api_version: int
    """The version of the API that the request is in."""
