import pytest

from protocol.ids import Uuid
from storage.files import BLOCK_BYTES
from storage.journal.format import decode_file, encode_block, encode_entry, encode_header

ID, SALT = Uuid(bytes(range(16))), b"saltsalt"


def build_file(synced_blocks, salt=SALT):
    """Block N has one entry at position N, and says that `synced_blocks[N]` blocks were synced before it."""
    data = bytearray(encode_header(ID, SALT, BLOCK_BYTES))
    for number, synced in enumerate(synced_blocks):
        entry = encode_entry(b"orders-0", 7, number, b"before", b"data")
        data += encode_block(salt, len(data), (1 + synced) * BLOCK_BYTES, entry)
    return data + bytes(2 * BLOCK_BYTES)


def decode(data):
    content = decode_file(bytes(data))
    return [each.position for each in content.entries], content.is_damaged


def test_the_bytes_of_the_first_version_stay_readable():
    header = bytes.fromhex("79b0d9f5424a3031000102030405060708090a0b0c0d0e0f73616c7473616c7400001000")
    block = bytes.fromhex(
        "3f81ac7b73616c7473616c74000010000000100000000025"
        "080000000000000007000000000000000000000004ed9684a26f72646572732d3064617461"
    )
    content = decode_file(header.ljust(BLOCK_BYTES, b"\0") + block)
    [entry] = content.entries
    assert (content.journal_id, *entry[:3], bytes(entry.data)) == (ID, "orders-0", 7, 0, b"data")


def test_blocks_with_another_salt_are_void():
    assert decode(build_file([0, 1], salt=b"previous")) == ([], False)


@pytest.mark.parametrize(
    ("synced_blocks", "expected"),
    [([0, 1, 1, 1], ([0], False)), ([0, 1, 1, 2], ([0, 2, 3], True))],
    ids=["torn", "damaged"],
)
def test_an_invalid_block_is_damage_only_if_a_later_one_says_that_it_was_synced(synced_blocks, expected):
    data = build_file(synced_blocks)
    assert decode(data) == ([0, 1, 2, 3], False)
    data[2 * BLOCK_BYTES + 30] ^= 1
    assert decode(data) == expected


def test_a_block_in_the_wrong_place_is_invalid():
    data = build_file([0, 1])
    data[3 * BLOCK_BYTES : 4 * BLOCK_BYTES] = data[BLOCK_BYTES : 2 * BLOCK_BYTES]
    assert decode(data) == ([0, 1], False)


@pytest.mark.parametrize("data", [b"", bytes(BLOCK_BYTES), b"\1" + encode_header(ID, SALT, 0)[1:]], ids=len)
def test_a_file_without_a_valid_header_has_nothing(data):
    assert decode_file(data) is None
