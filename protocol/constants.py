"""Special values that several of Kafka's requests, records and files share.

Those of the log format, such as `NO_PRODUCER_ID` and `NO_TIMESTAMP`, are in `records`, and error codes in `errors`.
"""

from __future__ import annotations

from typing import Final

NO_EPOCH: Final = -1
"""An unknown leader epoch or broker epoch."""
NO_LEADER: Final = -1
CONSUMER_ID: Final = -1
"""The replica id in the requests of a consumer."""

# The timestamps with which ListOffsets asks for a position instead of a time.
LATEST: Final = -1
EARLIEST: Final = -2
MAX_TIMESTAMP: Final = -3
EARLIEST_LOCAL: Final = -4
LATEST_TIERED: Final = -5
EARLIEST_PENDING_UPLOAD: Final = -6

READ_COMMITTED: Final = 1
"""The isolation level that hides open and aborted transactions."""
