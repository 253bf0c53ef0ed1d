"""Parses and prints quotas as users write them."""

from __future__ import annotations

import argparse
import math
from collections.abc import Callable, Mapping, Sequence
from ipaddress import ip_address
from typing import Final

from admin.ineffective_acls import canonical_user, is_user_list
from client.name_matching import did_you_mean
from common.digits import without_separators
from common.escaping import quote_spaces
from common.quantities import LONG_MAX, parse_size, size_text

KINDS: Final = {"user": "user", "client": "client-id", "ip": "ip"}
_DEFAULTS: Final = {f"default-{word}": kind for word, kind in KINDS.items()}
_BYTES: Final = ("producer_byte_rate", "consumer_byte_rate")
_PERCENTAGE: Final = "request_percentage"
OF_CLIENTS: Final = (*_BYTES, _PERCENTAGE, "controller_mutation_rate")
OF_ADDRESSES: Final = ("connection_creation_rate",)


class QuotaSyntaxError(Exception):
    """The words of a quota command cannot be parsed."""


def quota(text: str, entity: Mapping[str, str | None]) -> tuple[str, float]:
    """Parses a quota such as producer_byte_rate=10MB into its key and value. Raises QuotaSyntaxError."""
    key, equals, value = text.partition("=")
    if not equals:
        raise QuotaSyntaxError(f"{text}: it must be KEY=VALUE, as in producer_byte_rate=10MB")
    return key, parse_limit(key, value, entity)


def parse_limit(key: str, text: str, entity: Mapping[str, str | None]) -> float:
    """Parses the value of a quota, also in the form of `describe_limit`. Raises QuotaSyntaxError."""
    owner, legal = ("An address", OF_ADDRESSES) if "ip" in entity else ("A user or a client", OF_CLIENTS)
    if key not in legal:
        raise QuotaSyntaxError(f"{owner} has no quota {key}, only {', '.join(legal)}{did_you_mean(key, legal)}")
    try:
        plain = without_separators(text.strip()).removesuffix("%" if key == _PERCENTAGE else "/s")
        number = parse_size(plain) if key in _BYTES else float(plain)
    except argparse.ArgumentTypeError as error:
        raise QuotaSyntaxError(f"{key}: {error}") from None
    except ValueError:
        raise QuotaSyntaxError(f"{key}: {text!r} is not a number: write it as {describe_limit(key, 50)}") from None
    if not 0 < number < math.inf:
        raise QuotaSyntaxError(f"{key}={text}: it must be greater than 0; remove the quota to have no limit")
    return number


def describe_limit(key: str, value: float) -> str:
    """Formats the value of a quota with its unit."""
    if key in _BYTES:
        return f"{size_text(round(value))}/s"
    return f"{value:g} %" if key == _PERCENTAGE else f"{value:g}/s"


def parse_entity(words: Sequence[str]) -> tuple[dict[str, str | None], list[str]]:
    """Parses a quota entity from command line words, and returns it with the remaining words.

    The entity maps Kafka's entity types to names, with None for a default.

    Raises QuotaSyntaxError.
    """
    left = list(words)
    entity: dict[str, str | None] = {}
    while left and (left[0] in KINDS or left[0] in _DEFAULTS):
        word = left.pop(0)
        kind = KINDS.get(word) or _DEFAULTS[word]
        if kind in entity:
            raise QuotaSyntaxError(f"{word}: only one can be given, because each has its own quotas")
        if word in KINDS and not left:
            raise QuotaSyntaxError(f"{word}: name one; default-{word} is for all without a quota of their own")
        entity[kind] = left.pop(0) if word in KINDS else None
    if "ip" in entity and len(entity) > 1:
        raise QuotaSyntaxError("an address has quotas by itself, without a user or a client")
    return entity, left


def format_quota(value: float) -> float:
    """Returns a quota value for display, as an integer if it is whole.

    The cluster stores quotas as doubles, so a quota of 2**63 - 1 (the largest Java long) comes back as 2**63. This
    function turns such a value back into 2**63 - 1.
    """
    return min(round(value), LONG_MAX) if value == round(value) else value


def without_principal_type(entity: Mapping[str, str | None]) -> dict[str, str | None]:
    """Removes a `User:` prefix from the entity's user. ACLs use `User:alice`, but quotas use just `alice`."""
    user = entity.get("user") or ""
    kind, _, name = user.partition(":")
    return {**entity, "user": name} if kind.lower() == "user" and name else dict(entity)


def is_invalid_address(name: str) -> bool:
    """Whether a name is meant as an IP address, but is none. Clusters accept 10.0.0.999 as the name of a host."""
    try:
        ip_address(name)
    except ValueError:
        return name.replace(".", "").isdecimal()
    return False


def find_ineffective_names(entity: Mapping[str, str | None]) -> list[str]:
    """Returns a warning for each name in a quota entity that is unlikely to match any client, such as `app-*`.

    Brokers compare these names literally.
    """
    found = []
    for word, kind in KINDS.items():
        name = entity.get(kind)
        if name is None:
            continue
        if name in ("*", "<default>"):
            advice = f"the default for all is default-{word}"
        elif "*" in name:
            advice = "quotas have no patterns"
        elif name != name.strip():
            advice = f"write it as {name.strip()}"
        elif kind == "ip" and is_invalid_address(name):
            advice = "it is not an IP address"
        elif kind != "user":
            continue
        elif is_user_list(name):
            advice = "set a quota for each user"
        elif (meant := canonical_user(without_principal_type(entity)["user"] or "")) != name:
            advice = f"write it as {meant}"
        else:
            continue
        found.append(f"the quota of {word} {quote_spaces(name)} applies only to exactly that name: {advice}")
    return found


def format_entity(entity: Mapping[str, str | None], quote: Callable[[str], str] = quote_spaces) -> str:
    words = {kind: word for word, kind in KINDS.items()}
    return " ".join(
        f"default-{words[kind]}" if name is None else f"{words[kind]} {quote(name)}" for kind, name in entity.items()
    )
