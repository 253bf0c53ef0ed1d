"""Gives keys to PyJWT in the form that the installed version accepts."""

from __future__ import annotations

from typing import Any


def wrap_key(key: Any, algorithm: str) -> Any:
    """Converts a key from the `cryptography` library to the form that `jwt.encode` and `jwt.decode` accept.

    PyJWT 3 accepts only a `jwt.Key`, but PyJWT before 2.16 lacks that class. Those older versions are supported too,
    because Barnabas is often installed beside an application's own libraries.

    Raises `jwt.InvalidKeyError` if PyJWT finds that the key does not fit the algorithm.
    """
    import jwt  # only needed for signed tokens

    key_class = getattr(jwt, "Key", None)
    return key if key_class is None else key_class.load(key, algorithm)
