"""The resources that a broker has been short of.

A broker returns this status only if a DescribeConfigs request asks for SATURATION_STATUS_KEY.
"""

from __future__ import annotations

from typing import Final

import msgspec

SATURATION_STATUS_KEY: Final = "barnabas.saturation.status"
"""The DescribeConfigs key whose value is a `SaturationStatus` in JSON.

The user names in `Saturation.users` are shown only to a caller with the Alter permission on the cluster.
"""


class Saturation(msgspec.Struct, frozen=True):
    level: float
    users: dict[str, float] = {}
    """The users that cause most of the load. Each value is that user's estimated share of the load.

    A client without a login is listed by its address.
    """


class SaturationStatus(msgspec.Struct, frozen=True):
    """A broker's saturated resources. Each field is None unless its resource has been saturated for minutes."""

    cpu: Saturation | None = None
    """CPU saturation. Its `level` is the fraction of time in which the event loop ran or waited for a CPU."""
    memory: Saturation | None = None
    """Memory saturation. Its `level` is the fraction of the available memory that the node uses."""
    request_memory: Saturation | None = None
    """Saturation of the memory for requests. Its `level` is the number of connections that wait for request memory."""
    new_producers: Saturation | None = None
    """Overload by new idempotent producers. Its `level` is the number of new producers per second."""
