"""Snapshots of `barnabas doctor` as JSON files."""

import msgspec

from admin.diagnosis.snapshot import Snapshot


def to_json(snapshot: Snapshot) -> bytes:
    return msgspec.json.format(msgspec.json.encode(snapshot), indent=1)


def from_json(text: bytes) -> Snapshot:
    """Raises msgspec.ValidationError."""
    return msgspec.json.decode(text, type=Snapshot)
