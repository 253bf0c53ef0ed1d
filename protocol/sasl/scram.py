"""SCRAM as Kafka implements it. These stateless functions handle the messages, keys and proofs of an exchange.

    client  n,,n=alice,r=CLIENT                        (n,,n=TOKEN_ID,r=CLIENT,tokenauth=true with a delegation token)
    server  r=CLIENTSERVER,s=SALT,i=4096
    client  c=biws,r=CLIENTSERVER,p=PROOF
    server  v=SIGNATURE

As in Kafka's clients and tools, passwords are encoded in UTF-8 without SASLprep normalization. User names may have any
character, as in RFC 5802, whereas Kafka's servers accept only ASCII. Channel binding is refused. Counterpart:
ScramMessages, ScramFormatter, ScramMechanism (RFC 5802, RFC 7677, KIP-84, KIP-48).
"""

from __future__ import annotations

import hashlib
import hmac
import re
from base64 import b64decode, b64encode
from typing import Final, NamedTuple

from protocol.errors import DecodeError

MIN_ITERATIONS: Final = 4096
MAX_ITERATIONS: Final = 16384
"""The highest SCRAM iteration count that Kafka lets clients store."""
MAX_ITERATIONS_OF_OTHERS: Final = 1_000_000
"""The highest SCRAM iteration count that a client accepts from a server.

It is higher than MAX_ITERATIONS, because Kafka in ZooKeeper mode could create users with any count. The limit only
keeps a malicious server from making the client compute indefinitely.
"""
TOKEN_AUTH: Final = "tokenauth"

_SASL_NAME: Final = r"(?:[^\x00,=]|=2C|=3D)+"
_VALUE: Final = r"[\x01-\x2b\x2d-\x7f]+"
_NONCE: Final = r"[\x21-\x2b\x2d-\x7e]+"
_BASE64: Final = r"(?:[a-zA-Z0-9/+]{4})*(?:[a-zA-Z0-9/+]{3}=|[a-zA-Z0-9/+]{2}==)?"
_EXTENSIONS: Final = rf"(?:,[A-Za-z]+={_VALUE})*"
_CLIENT_FIRST: Final = re.compile(rf"(n,(?:a=({_SASL_NAME}))?,)(n=({_SASL_NAME}),r=({_NONCE})({_EXTENSIONS}))")
_SERVER_FIRST: Final = re.compile(rf"r=({_NONCE}),s=({_BASE64}),i=([0-9]{{1,9}}){_EXTENSIONS}")
_CLIENT_FINAL: Final = re.compile(rf"(c=({_BASE64}),r=({_NONCE}){_EXTENSIONS}),p=({_BASE64})")
_SERVER_FINAL: Final = re.compile(rf"(?:e=({_VALUE})|v=({_BASE64})){_EXTENSIONS}")

_LETTERS: Final = "0123456789abcdefghijklmnopqrstuvwxyz"


class ScramMechanism(NamedTuple):
    name: str
    type: int
    """The mechanism's number in requests and metadata records."""
    hash_name: str
    key_bytes: int


SCRAM_SHA_256: Final = ScramMechanism("SCRAM-SHA-256", 1, "sha256", 32)
SCRAM_SHA_512: Final = ScramMechanism("SCRAM-SHA-512", 2, "sha512", 64)
MECHANISMS: Final = {mechanism.name: mechanism for mechanism in (SCRAM_SHA_256, SCRAM_SHA_512)}
MECHANISMS_BY_TYPE: Final = {mechanism.type: mechanism for mechanism in MECHANISMS.values()}


class ScramKeys(NamedTuple):
    """The keys that a server stores instead of a password."""

    stored_key: bytes
    server_key: bytes

    def __repr__(self) -> str:
        return "ScramKeys(hidden)"


class ClientFirst(NamedTuple):
    header: str
    """The GS2 header, such as `n,,`, with which the client's first SCRAM message begins. The client repeats the header
    in its final message.
    """
    authorization_id: str
    bare: str
    name: str
    """The user's name, or the id of a delegation token."""
    nonce: str
    is_token: bool


class ServerFirst(NamedTuple):
    nonce: str
    salt: bytes
    iterations: int


class ClientFinal(NamedTuple):
    without_proof: str
    header: str
    nonce: str
    proof: bytes


def as_text(random_bytes: bytes) -> str:
    """Encodes random bytes in base 36, the alphabet of Kafka's nonces and salts."""
    number, letters = int.from_bytes(random_bytes, "big"), []
    while number:
        number, digit = divmod(number, 36)
        letters.append(_LETTERS[digit])
    return "".join(reversed(letters))


def salted_password(mechanism: ScramMechanism, password: str, salt: bytes, iterations: int) -> bytes:
    return hashlib.pbkdf2_hmac(mechanism.hash_name, password.encode(), salt, iterations)


def keys_of(mechanism: ScramMechanism, salted: bytes) -> ScramKeys:
    client_key = _hmac(mechanism, salted, b"Client Key")
    return ScramKeys(_hash(mechanism, client_key), _hmac(mechanism, salted, b"Server Key"))


def auth_message(client_first_bare: str, server_first: str, without_proof: str) -> bytes:
    """Returns SCRAM's AuthMessage, the text that both the client and the server sign."""
    return f"{client_first_bare},{server_first},{without_proof}".encode()


def client_proof(mechanism: ScramMechanism, salted: bytes, signed: bytes) -> bytes:
    client_key = _hmac(mechanism, salted, b"Client Key")
    return _xor(client_key, _hmac(mechanism, _hash(mechanism, client_key), signed))


def is_proof_of(mechanism: ScramMechanism, stored_key: bytes, signed: bytes, proof: bytes) -> bool:
    """Whether a client's SCRAM proof is valid. The comparison takes constant time."""
    signature = _hmac(mechanism, stored_key, signed)
    if len(proof) != len(signature):
        proof = bytes(len(signature))
    return hmac.compare_digest(_hash(mechanism, _xor(signature, proof)), stored_key)


def server_signature(mechanism: ScramMechanism, server_key: bytes, signed: bytes) -> bytes:
    return _hmac(mechanism, server_key, signed)


# ---- messages


def client_first(name: str, nonce: str, *, is_token: bool = False) -> ClientFirst:
    bare = f"n={_escape(name)},r={nonce}{f',{TOKEN_AUTH}=true' if is_token else ''}"
    return ClientFirst("n,,", "", bare, name, nonce, is_token)


def read_client_first(data: bytes) -> ClientFirst:
    match = _CLIENT_FIRST.fullmatch(_text(data))
    if match is None:
        raise DecodeError("the client's first SCRAM message cannot be read")
    header, authorization_id, bare, name, nonce, extensions = match.groups()
    given = dict(each.split("=", 1) for each in extensions.split(",") if each)
    is_token = given.get(TOKEN_AUTH, "").lower() == "true"
    return ClientFirst(header, _unescape(authorization_id or ""), bare, _unescape(name), nonce, is_token)


def server_first(nonce: str, salt: bytes, iterations: int) -> str:
    return f"r={nonce},s={b64encode(salt).decode()},i={iterations}"


def read_server_first(data: bytes) -> ServerFirst:
    match = _SERVER_FIRST.fullmatch(_text(data))
    if match is None:
        raise DecodeError("the server's first SCRAM message cannot be read")
    return ServerFirst(match[1], b64decode(match[2]), int(match[3]))


def without_proof(header: str, nonce: str) -> str:
    return f"c={b64encode(header.encode()).decode()},r={nonce}"


def client_final(unproved: str, proof: bytes) -> bytes:
    return f"{unproved},p={b64encode(proof).decode()}".encode()


def read_client_final(data: bytes) -> ClientFinal:
    match = _CLIENT_FINAL.fullmatch(_text(data))
    if match is None:
        raise DecodeError("the client's final SCRAM message cannot be read")
    return ClientFinal(match[1], _text(b64decode(match[2])), match[3], b64decode(match[4]))


def server_final(signature: bytes) -> bytes:
    return b"v=" + b64encode(signature)


def read_server_final(data: bytes) -> bytes:
    """Returns the signature in the server's final SCRAM message.

    Raises DecodeError if the message is malformed or reports an error.
    """
    match = _SERVER_FINAL.fullmatch(_text(data))
    if match is None:
        raise DecodeError("the server's final SCRAM message cannot be read")
    if match[1] is not None:
        raise DecodeError(f"the server says {match[1]}")
    return b64decode(match[2])


def _text(data: bytes) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError:
        raise DecodeError("a SCRAM message is not valid UTF-8") from None


def _escape(name: str) -> str:
    return name.replace("=", "=3D").replace(",", "=2C")


def _unescape(name: str) -> str:
    return name.replace("=2C", ",").replace("=3D", "=")


def _hmac(mechanism: ScramMechanism, key: bytes, data: bytes) -> bytes:
    return hmac.digest(key, data, mechanism.hash_name)


def _hash(mechanism: ScramMechanism, data: bytes) -> bytes:
    return hashlib.new(mechanism.hash_name, data).digest()


def _xor(left: bytes, right: bytes) -> bytes:
    return (int.from_bytes(left, "big") ^ int.from_bytes(right, "big")).to_bytes(len(left), "big")
