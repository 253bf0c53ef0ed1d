"""Secrets for encrypted backups, and a search for readable text in a backup's objects."""

import zlib
from contextlib import suppress

from config.backup_secret import SECRET_KEY, parse_secret
from storage.backup.encoding import HEADER

SECRET_TEXT, OTHER_SECRET_TEXT = "0123456789abcdef" * 4, "fedcba9876543210" * 4
SECRET, OTHER_SECRET = parse_secret(SECRET_TEXT), parse_secret(OTHER_SECRET_TEXT)
ENCRYPTED = {SECRET_KEY: SECRET_TEXT}


def find_readable(store, texts):
    """Returns the texts that someone finds who has only the store. Plain points and metadata are compressed."""
    visible = []
    for each in store.list():
        data = store.get(each.key)
        visible += [each.key.encode(), data]
        with suppress(zlib.error):
            visible.append(zlib.decompressobj().decompress(data[HEADER.size :]))
    assert visible, "the store is empty"
    return {text for text in texts if any(text.encode() in each for each in visible)}
