"""Parses the arguments of `format --add-scram`, in the syntax of Kafka's tools:

    SCRAM-SHA-256=[name=alice,password=secret]
    SCRAM-SHA-512=[name=alice,iterations=8192,salt=BASE64,saltedpassword=BASE64]

Error messages never contain a password. Counterpart: ScramParser (KIP-900).
"""

from __future__ import annotations

import hmac
import re
from base64 import b64decode
from typing import Final

from protocol.metadata.security import UserScramCredentialRecord
from protocol.sasl.scram import (
    MAX_ITERATIONS,
    MECHANISMS,
    MIN_ITERATIONS,
    ScramMechanism,
    as_text,
    keys_of,
    salted_password,
)

_KNOWN: Final = frozenset({"name", "password", "iterations", "salt", "saltedpassword"})


class ScramArgumentError(Exception):
    """Raised when an `--add-scram` argument is not a valid description of a SCRAM user."""


def credential_record(text: str, random_bytes: bytes) -> UserScramCredentialRecord:
    """Parses one `--add-scram` argument into a credential record. `random_bytes` supplies the salt if the argument has
    no salt. Raises ScramArgumentError.
    """
    name, equals, rest = text.strip().partition("=")
    mechanism = MECHANISMS.get(name)
    if mechanism is None or not equals:
        raise ScramArgumentError(f"it must begin with one of {', '.join(MECHANISMS)} and an equals sign")
    if not (rest.startswith("[") and rest.endswith("]")):
        raise ScramArgumentError(f"the value of {name}= must be in square brackets")
    values = _values(rest[1:-1])
    if not values.get("name"):
        raise ScramArgumentError("the user's name is missing: name=...")
    iterations = _iterations(values.get("iterations", str(MIN_ITERATIONS)))
    salt = _decode_base64("salt", values["salt"]) if "salt" in values else as_text(random_bytes).encode()
    if "password" in values:
        salted = salted_password(mechanism, values["password"], salt, iterations)
    elif "saltedpassword" not in values:
        raise ScramArgumentError("either password or saltedpassword must be given")
    elif "salt" not in values:
        raise ScramArgumentError("saltedpassword needs the salt that it was made with: salt=...")
    else:
        salted = _decode_base64("saltedpassword", values["saltedpassword"])
    if hmac.compare_digest(salted, salted_password(mechanism, "", salt, iterations)):
        raise ScramArgumentError("the password is empty")
    return build_credential_record(values["name"], mechanism, salt, salted, iterations)


def build_credential_record(
    name: str, mechanism: ScramMechanism, salt: bytes, salted: bytes, iterations: int
) -> UserScramCredentialRecord:
    keys = keys_of(mechanism, salted)
    return UserScramCredentialRecord(
        name=name,
        mechanism=mechanism.type,
        salt=salt,
        stored_key=keys.stored_key,
        server_key=keys.server_key,
        iterations=iterations,
    )


def _values(text: str) -> dict[str, str]:
    values: dict[str, str] = {}
    for part in text.split(","):
        key, equals, value = part.partition("=")
        if not equals:
            raise ScramArgumentError("each part must be KEY=VALUE, with commas between; values cannot contain commas")
        if key not in _KNOWN:
            raise ScramArgumentError(f"there is no {key!r}; known are {', '.join(sorted(_KNOWN))}")
        if len(value) >= 2 and value[0] == value[-1] == '"':
            value = value[1:-1]
        values[key] = value
    return values


def _iterations(text: str) -> int:
    if not re.fullmatch(r"[0-9]{1,9}", text, re.ASCII) or not MIN_ITERATIONS <= int(text) <= MAX_ITERATIONS:
        raise ScramArgumentError(f"iterations must be a number from {MIN_ITERATIONS} to {MAX_ITERATIONS}")
    return int(text)


def _decode_base64(key: str, text: str) -> bytes:
    try:
        decoded = b64decode(text, validate=True)
    except ValueError:
        decoded = b""
    if not decoded:
        raise ScramArgumentError(f"{key} must be base64")
    return decoded
