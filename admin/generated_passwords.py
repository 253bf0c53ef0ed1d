"""Distinguishes passwords that `barnabas client` generated from passwords that were set by hand."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from protocol.sasl.scram import SCRAM_SHA_512

GENERATED_ITERATIONS: Final = 4127
"""The unusual SCRAM iteration count that marks a generated password.

The mark is part of Kafka's own metadata, so all hosts see it, a restore keeps it, and it disappears when someone sets a
password by hand.
"""


def is_generated_password(iterations: Mapping[str, int]) -> bool:
    """Whether a user's password was generated, judging by its SCRAM iteration count for each mechanism."""
    return iterations.get(SCRAM_SHA_512.name) == GENERATED_ITERATIONS
