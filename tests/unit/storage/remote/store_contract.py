"""The behaviour that every ObjectStore must have, as one function, so that a real server starts only once."""

import pytest

from storage.remote.errors import CorruptObjectError, LocalFileError, ObjectExistsError, ObjectNotFoundError


def keys(store, *arguments):
    return sorted(each.key for each in store.list(*arguments))


def failing_parts(size):
    yield bytes(size)
    raise LocalFileError("the segment is gone")


def check_contract(store, large_bytes=1000):
    store.put("short", [b"0123"])
    assert [bytes(store.get_at_most("short", 1, size)) for size in (0, 2, 100)] == [b"", b"12", b"123"]
    store.delete(["short"])
    assert keys(store) == []
    assert store.put("a/b/one", [b"12", memoryview(b"345"), bytearray(b"6")]) == 6
    assert store.put("a/empty", []) == 0
    store.create("a-b", b"first")
    with pytest.raises(ObjectExistsError):
        store.create("a-b", b"second")
    assert (store.get("a/b/one"), store.get("a/empty"), store.get("a-b")) == (b"123456", b"", b"first")

    assert bytes(store.get_range("a/b/one", 2, 4)) == b"3456"
    for position in (3, 6, 100):
        with pytest.raises(CorruptObjectError):
            store.get_range("a/b/one", position, 4)
    for read in (lambda: store.get("no"), lambda: store.get_range("no", 0, 1), lambda: store.copy("no", "other")):
        with pytest.raises(ObjectNotFoundError):
            read()

    store.copy("a/b/one", "c/copy")
    assert store.get("c/copy") == b"123456"
    assert keys(store) == ["a-b", "a/b/one", "a/empty", "c/copy"]
    assert keys(store, "a/") == ["a/b/one", "a/empty"]
    assert keys(store, "a/e") == ["a/empty"]
    assert keys(store, "a/", "a/b/one") == ["a/empty"]
    assert keys(store, "nothing/") == []
    assert [each.size for each in store.list("c")] == [6]

    for size in (10, large_bytes):
        with pytest.raises(LocalFileError, match="the segment is gone"):
            store.put("a/b/one", failing_parts(size))
    assert store.get("a/b/one") == b"123456"
    parts = [bytes([number]) * (large_bytes // 7) for number in range(7)]
    store.put("a/b/one", iter(parts))
    assert store.get("a/b/one") == b"".join(parts)

    store.delete(["missing", *keys(store)])
    assert keys(store) == []
