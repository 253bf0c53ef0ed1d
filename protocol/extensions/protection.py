"""The names by which nodes say that they enforce `barnabas topic protect`, and which topics are protected."""

from __future__ import annotations

from typing import Final

PROTECTION_FEATURE: Final = "barnabas.protection"
"""Brokers and controllers register this feature if they know the setting `config.protection.PROTECTED`."""
PROTECTED_TOPICS_PREFIX: Final = "barnabas.protection.status."
