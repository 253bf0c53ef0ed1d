"""The registry's error responses.

They use Confluent's error codes, because clients check the codes. Some clients also check the message texts.
"""

from __future__ import annotations

from typing import Final

from gateway.http.api import ApiError

FORBIDDEN: Final = 40301
NO_SUBJECT: Final = 40401
NO_VERSION: Final = 40402
NO_SCHEMA: Final = 40403
SUBJECT_SOFT_DELETED: Final = 40404
SUBJECT_NOT_SOFT_DELETED: Final = 40405
VERSION_SOFT_DELETED: Final = 40406
VERSION_NOT_SOFT_DELETED: Final = 40407
NO_CONFIG: Final = 40408
NO_MODE: Final = 40409
INCOMPATIBLE: Final = 409
INVALID_SCHEMA: Final = 42201
INVALID_VERSION: Final = 42202
INVALID_LEVEL: Final = 42203
INVALID_MODE: Final = 42204
NOT_PERMITTED: Final = 42205
REFERENCE_EXISTS: Final = 42206
INVALID_SUBJECT: Final = 42208
TOO_LARGE: Final = 42209
INVALID_RULE_SET: Final = 42210
CONTEXT_NOT_EMPTY: Final = 42211
STORE_FAILED: Final = 50001
TIMED_OUT: Final = 50002
FORWARDING_FAILED: Final = 50003
NO_LEADER: Final = 50004
BUSY: Final = 503


def no_subject(subject: str) -> ApiError:
    return ApiError(NO_SUBJECT, f"Subject '{subject}' not found.")


def no_version(number: int) -> ApiError:
    return ApiError(NO_VERSION, f"Version {number} not found.")


def no_schema(name: object = "") -> ApiError:
    return ApiError(NO_SCHEMA, "Schema not found" if name == "" else f"Schema {name} not found")


def invalid_schema(why: str) -> ApiError:
    return ApiError(INVALID_SCHEMA, f"Invalid schema: {why}")
