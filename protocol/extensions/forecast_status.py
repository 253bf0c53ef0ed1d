"""A broker's forecast of when its certificates expire and its disks fill up.

A client gets the forecast through DescribeConfigs, and must ask for the config name `FORECAST_STATUS_KEY` explicitly.
"""

from __future__ import annotations

from typing import Final

import msgspec

FORECAST_STATUS_KEY: Final = "barnabas.forecast.status"
"""The DescribeConfigs key whose value is a `ForecastStatus` in JSON."""
EXPIRES_SOON_MS: Final = 30 * 86_400_000


def choose_warning_ms(lifetime_ms: int | None) -> int:
    """Returns how long before a certificate's expiry a warning should begin.

    The result is 30 days, or a fifth of the certificate's lifetime if that is shorter. ACME clients renew a certificate
    when a third of its lifetime is left, so there is no warning as long as renewal works.
    """
    return EXPIRES_SOON_MS if lifetime_ms is None else min(EXPIRES_SOON_MS, lifetime_ms // 5)


class CertificateExpiry(msgspec.Struct, frozen=True):
    listener: str
    is_authority: bool
    expires_ms: int
    lifetime_ms: int | None = None

    @property
    def overdue_ms(self) -> int:
        """The deadline for renewing the certificate. After this time, the renewal is overdue."""
        return self.expires_ms - choose_warning_ms(self.lifetime_ms)


class ForecastStatus(msgspec.Struct, frozen=True):
    certificates: list[CertificateExpiry] = []
    full_in_s: dict[str, float | None] = {}
    """The seconds until each log directory's disk is full, or None for a disk that is not filling up.

    Directories with less than a day of samples are omitted.
    """
