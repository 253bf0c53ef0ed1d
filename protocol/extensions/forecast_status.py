"""When a broker's certificates expire and its disks fill, as an entry of DescribeConfigs that must be named."""

from __future__ import annotations

from typing import Final

import msgspec

FORECAST_STATUS_KEY: Final = "barnabas.forecast.status"
"""A `ForecastStatus` in JSON."""
EXPIRES_SOON_MS: Final = 30 * 86_400_000


class CertificateExpiry(msgspec.Struct, frozen=True):
    listener: str
    is_authority: bool
    expires_ms: int


class ForecastStatus(msgspec.Struct, frozen=True):
    certificates: list[CertificateExpiry] = []
    full_in_s: dict[str, float | None] = {}
    """The directories that have a day of samples. None means that the free space does not shrink."""
