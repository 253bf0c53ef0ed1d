"""Parses and prints quotas as users write them."""

from __future__ import annotations

import argparse
import math
from collections.abc import Mapping
from typing import Final

from admin.name_matching import did_you_mean
from admin.quantities import parse_size

KINDS: Final = {"user": "user", "client": "client-id", "ip": "ip"}
_BYTES: Final = ("producer_byte_rate", "consumer_byte_rate")
OF_CLIENTS: Final = (*_BYTES, "request_percentage", "controller_mutation_rate")
OF_ADDRESSES: Final = ("connection_creation_rate",)


class QuotaSyntaxError(Exception):
    """The input cannot be parsed."""


def quota(text: str, entity: Mapping[str, str | None]) -> tuple[str, float]:
    """Parses a quota such as producer_byte_rate=10MB. Raises QuotaSyntaxError."""
    key, equals, value = text.partition("=")
    legal = OF_ADDRESSES if "ip" in entity else OF_CLIENTS
    if not equals or key not in legal:
        raise QuotaSyntaxError(f"{text}: it must be KEY=VALUE, with {' or '.join(legal)}{did_you_mean(key, legal)}")
    try:
        number = parse_size(value) if key in _BYTES else float(value)
    except (ValueError, argparse.ArgumentTypeError) as error:
        raise QuotaSyntaxError(f"{key}: {error}") from None
    if not 0 < number < math.inf:
        raise QuotaSyntaxError(f"{text}: it must be greater than 0; `quota unset` removes a quota")
    return key, number


def format_entity(entity: Mapping[str, str | None]) -> str:
    words = {kind: word for word, kind in KINDS.items()}
    return " ".join(
        f"default-{words[kind]}" if name is None else f"{words[kind]} {name}" for kind, name in entity.items()
    )
