"""The encrypted store: its format, its answer to changed objects, and how it tells a wrong secret from damage."""

import itertools
import pickle
import random

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from config.backup_secret import SECRET_KEY, SECRET_VARIABLE, parse_secret, secret_of
from config.definition import ConfigError
from config.properties import load_node_config
from config.variables import taken_from_environment
from storage.backup.encoding import BackupFormatError, decode_point, encode_backup_id
from storage.backup.envelope import CHUNK_BYTES, HEADER_BYTES, STORED_CHUNK_BYTES, chunk_position
from storage.backup.opening import open_backup
from storage.backup.points import BACKUP_ID, point_key
from storage.backup.secret_check import BackupSecretError, check_secret
from storage.remote.errors import CorruptObjectError, DamagedCopyError, PartlyCorruptError
from tests.support.encrypted_backups import OTHER_SECRET, SECRET, SECRET_TEXT
from tests.unit.restore.backups import new_store
from tests.unit.storage.remote.store_contract import check_contract

DATA = random.Random(0).randbytes(17 * CHUNK_BYTES + 5)
KEYS = (BACKUP_ID, point_key(1), point_key(2), point_key(3))
PLAIN_OBJECT = encode_backup_id(bytes(16))


def stores():
    raw = new_store()
    return raw, open_backup(raw, SECRET)


@pytest.mark.parametrize("secret", [None, SECRET])
def test_a_backup_is_a_store(secret):
    check_contract(open_backup(new_store(), secret), large_bytes=3 * CHUNK_BYTES)


@pytest.mark.parametrize("size", [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 16 * CHUNK_BYTES, len(DATA)])
def test_any_size_and_range_reads_back_however_it_was_split(size):
    _, store = stores()
    data, rng = DATA[:size], random.Random(size)
    near = {each + step for each in (0, CHUNK_BYTES, 2 * CHUNK_BYTES, size) for step in (-1, 0, 1)}
    edges = sorted(each for each in near if 0 <= each <= size)
    for cuts in ([], edges, sorted(rng.choices(range(size + 1), k=30))):
        assert store.put("data/a", (data[start:end] for start, end in itertools.pairwise([0, *cuts, size]))) == size
        assert store.get("data/a") == data
    assert [each.size for each in store.list()] == [size]
    for start, end in itertools.combinations(edges, 2):
        assert store.get_range("data/a", start, end - start) == data[start:end]
    for position in edges:
        with pytest.raises(CorruptObjectError, match="ends before"):
            store.get_range("data/a", position, size - position + 1)


def test_the_format_is_as_documented():
    raw, store = stores()
    store.put("data/a", [DATA[: CHUNK_BYTES + 3]])
    stored = raw.get("data/a")
    assert stored[:16] == b"BRNBKD\0\2" + SECRET.id and len(stored) == 52 + 65_552 + 19
    cipher = AESGCM(HKDF(SHA256(), 32, stored[:52], b"barnabas backup object data/a").derive(SECRET.value))
    assert cipher.decrypt(bytes(12), stored[52:-19], None) == DATA[:CHUNK_BYTES]
    assert cipher.decrypt(bytes(10) + b"\1\1", stored[-19:], None) == DATA[CHUNK_BYTES:][:3]
    store.put("data/a", [DATA[: CHUNK_BYTES + 3]])
    assert raw.get("data/a")[52:100] != stored[52:100], "each write has its own key"


def test_a_reader_of_the_plain_format_names_the_version():
    raw, store = stores()
    store.create(point_key(1), b"point")
    with pytest.raises(BackupFormatError, match="has format version 2"):
        decode_point(point_key(1), raw.get(point_key(1)))


def test_every_flipped_bit_and_every_cut_is_damage_and_no_wrong_secret():
    raw, store = stores()
    store.create(BACKUP_ID, b"tiny")
    stored = raw.get(BACKUP_ID)
    flips = ((int.from_bytes(stored) ^ 1 << bit).to_bytes(len(stored)) for bit in range(8 * len(stored)))
    for changed in (*flips, *(stored[:size] for size in range(len(stored))), stored + b"\0"):
        raw.put(BACKUP_ID, [changed])
        with pytest.raises(CorruptObjectError):
            store.get(BACKUP_ID)
        with pytest.raises(CorruptObjectError):
            store.get_range(BACKUP_ID, 0, 4)


def test_chunks_and_objects_cannot_be_moved_or_cut_off():
    raw, store = stores()
    size = 3 * CHUNK_BYTES
    for key in ("data/a", "data/b"):
        store.put(key, [DATA[:size]])
    own, other = raw.get("data/a"), raw.get("data/b")
    header, *chunks = (own[start:end] for start, end in itertools.pairwise([0, *map(chunk_position, range(5))]))
    changes = [
        other,
        other[:HEADER_BYTES] + own[HEADER_BYTES:],
        own[: chunk_position(1)] + other[chunk_position(1) :],
        *(
            header + b"".join(chunks[each] for each in order)
            for order in ((1, 0, 2, 3), (0, 0, 2, 3), (0, 1, 3), (0, 1))
        ),
    ]
    for changed in changes:
        raw.put("data/a", [changed])
        for read in (lambda: store.get("data/a"), lambda: store.get_range("data/a", 0, size)):
            with pytest.raises(CorruptObjectError):
                read()
    for cut in range(1, 40):
        raw.put("data/a", [own[:-cut]])
        assert next(store.list("data/a")).size != size
        with pytest.raises(CorruptObjectError):
            store.get("data/a")


def test_a_damaged_chunk_leaves_the_others_readable():
    raw, store = stores()
    store.put("data/a", [DATA])
    stored = raw.get("data/a")
    raw.put("data/a", [stored[: chunk_position(2)], bytes(STORED_CHUNK_BYTES), stored[chunk_position(3) :]])
    assert store.get_range("data/a", 3 * CHUNK_BYTES, 10) == DATA[3 * CHUNK_BYTES :][:10]
    with pytest.raises(PartlyCorruptError, match="data/a is damaged or was changed") as caught:
        store.get_range("data/a", CHUNK_BYTES + 7, 3 * CHUNK_BYTES)
    error, expected = pickle.loads(pickle.dumps(caught.value)), DATA[CHUNK_BYTES + 7 :][: 3 * CHUNK_BYTES]
    (hole,) = error.holes
    assert hole == range(CHUNK_BYTES - 7, 2 * CHUNK_BYTES - 7)
    assert (error.data[: hole.start], error.data[hole.stop :]) == (expected[: hole.start], expected[hole.stop :])


def test_an_upload_that_lands_again_during_a_read_is_no_damage(monkeypatch):
    raw, store = stores()
    store.put("data/a", [DATA])
    read, late_uploads = raw.get_at_most, [DATA]

    def read_before_upload(*arguments):
        data = read(*arguments)
        if late_uploads:
            store.put("data/a", [late_uploads.pop()])
        return data

    monkeypatch.setattr(raw, "get_at_most", read_before_upload)
    assert store.get_range("data/a", CHUNK_BYTES, 10) == DATA[CHUNK_BYTES:][:10] and not late_uploads


def backup_with(secret, keys=KEYS):
    raw = new_store()
    for key in keys:
        open_backup(raw, secret).create(key, PLAIN_OBJECT)
    return raw


@pytest.mark.parametrize("keys", [[BACKUP_ID], [point_key(1)], [BACKUP_ID, point_key(1), point_key(2)]])
@pytest.mark.parametrize(
    ("written", "given", "message"),
    [
        (SECRET, OTHER_SECRET, f"secret is wrong.*{SECRET.id.hex()}.*{OTHER_SECRET.id.hex()}"),
        (SECRET, None, "is encrypted, and its secret .* is missing"),
        (None, SECRET, "is not encrypted.*empty URL"),
    ],
)
def test_a_wrong_secret_is_named_and_is_no_damage(written, given, message, keys):
    store = open_backup(backup_with(written, keys), given)
    for read in (lambda: store.get(keys[-1]), lambda: check_secret(store)):
        with pytest.raises(BackupSecretError, match=message) as caught:
            read()
        assert not isinstance(caught.value, DamagedCopyError) and not caught.value.retriable


@pytest.mark.parametrize("key", KEYS)
@pytest.mark.parametrize(("own", "foreign"), [(SECRET, OTHER_SECRET), (SECRET, None), (None, SECRET)])
def test_one_foreign_object_is_damage_and_no_wrong_secret(own, foreign, key):
    raw = backup_with(own)
    open_backup(raw, foreign).put(key, [PLAIN_OBJECT])
    check_secret(open_backup(raw, own))
    with pytest.raises(CorruptObjectError, match=f"{key} has been replaced"):
        open_backup(raw, own).get(key)


@pytest.mark.parametrize("variable", [SECRET_VARIABLE, "KAFKA_BARNABAS_BACKUP_SECRET"])
def test_a_secret_is_read_as_people_paste_it_and_never_shown(variable):
    config = load_node_config(environ={variable: f" {SECRET_TEXT.upper()}\r\n"}).config
    assert secret_of(config) == SECRET
    assert SECRET_TEXT not in (taken_from_environment(config) + repr(SECRET)).lower() and "\\x" not in repr(SECRET)


@pytest.mark.parametrize(
    ("text", "fault"), [("", "is empty"), ("hunter2", "has 7 characters"), (f'"{SECRET_TEXT}"', "other characters")]
)
def test_anything_else_is_refused_without_quoting_it(text, fault):
    with pytest.raises(ConfigError, match=fault):
        parse_secret(text)
    with pytest.raises(ConfigError, match=f"{SECRET_KEY}.*{SECRET_VARIABLE}.*64 hexadecimal digits") as caught:
        load_node_config(environ={SECRET_VARIABLE: text})
    assert not text or text not in str(caught.value)
