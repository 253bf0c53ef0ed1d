"""The dynamic settings of topics and brokers: {"version":1,"config":{"retention.ms":"1000"}} in /config/topics/NAME
and /config/brokers/ID.

Passwords in a broker's settings are encrypted with the broker's `password.encoder.secret`. Counterpart:
ConfigEntityZNode.

An encrypted password has this form:

    keyFactoryAlgorithm:PBKDF2WithHmacSHA512,encryptedPassword:BASE64,cipherAlgorithm:AES/CBC/PKCS5Padding,
    keyLength:128,salt:BASE64,initializationVector:BASE64,iterations:4096,passwordLength:8

Counterpart: PasswordEncoder (KIP-226).
"""

from __future__ import annotations

import hashlib
import os
import re
from base64 import b64decode, b64encode
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final

from broker.metadata.image import ConfigResource, ConfigResourceType
from config.broker_changes import find_broker_key
from config.keys import TOPIC_KEYS
from zookeeper.migration.errors import MigrationError
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes.content import DEFAULT, read_object, unreadable, write_object

TOPIC_CONFIGS: Final = "/config/topics"
BROKER_CONFIGS: Final = "/config/brokers"

Config = Mapping[str, str]
Secrets = Mapping[str, str]
"""Each broker's `password.encoder.secret`, by broker id."""

_CIPHER: Final = re.compile(r"AES/(CBC/PKCS5Padding|GCM/NoPadding)")
_FACTORY: Final = re.compile(r"PBKDF2WithHmacSHA(1|224|256|384|512)")
_ITERATIONS_MAX: Final = 10_000_000
_BLOCK_BITS: Final = 128


def read_config(tree: Tree, path: str) -> dict[str, str]:
    """Returns the settings in any znode below /config."""
    config = read_object(tree, path).get("config", {})
    if not isinstance(config, dict) or not all(isinstance(value, str) for value in config.values()):
        raise unreadable(path, "its config is not an object of strings")
    return config


def write_config(config: Mapping[str, str]) -> bytes:
    return write_object({"version": 1, "config": dict(config)})


def read_configs(tree: Tree, brokers: Collection[int], secrets: Secrets) -> dict[ConfigResource, dict[str, str]]:
    """Returns the dynamic settings of each topic and of each broker in `brokers`, and the cluster-wide broker defaults.

    Raises MigrationError if a password cannot be decrypted.
    """
    found = {}
    for name in tree.children(TOPIC_CONFIGS):
        found[ConfigResource(ConfigResourceType.TOPIC, name)] = read_config(tree, f"{TOPIC_CONFIGS}/{name}")
    for name in tree.children(BROKER_CONFIGS):
        if not _is_of(name, brokers):
            continue
        path = f"{BROKER_CONFIGS}/{name}"
        config = read_config(tree, path)
        for key in filter(_is_password, config):
            config[key] = _decrypt_setting(path, key, config[key], secrets.get(name))
        found[ConfigResource(ConfigResourceType.BROKER, "" if name == DEFAULT else name)] = config
    return {resource: config for resource, config in found.items() if config}


def _is_of(name: str, brokers: Collection[int]) -> bool:
    return name == DEFAULT or (name.isdecimal() and int(name) in brokers)


def _is_password(name: str) -> bool:
    key = find_broker_key(name)
    return key is not None and key.is_sensitive


def _decrypt_setting(path: str, key: str, text: str, secret: str | None) -> str:
    if secret is None:
        raise MigrationError(
            f"{key} in {path} is encrypted, but the broker's property file has no password.encoder.secret to decrypt it"
        )
    try:
        return decrypt(text, secret)
    except PasswordError as error:
        raise MigrationError(f"{key} in {path} cannot be decrypted with password.encoder.secret: {error}") from None


# ---- writing


def config_nodes(
    tree: Tree,
    resources: Mapping[ConfigResource, Config],
    topics: Iterable[str],
    brokers: Collection[int],
    secrets: Secrets,
    own_keys: Collection[str],
) -> Iterator[tuple[str, bytes]]:
    """Yields (path, data) for each topic or broker config znode that must be written in a rollback to ZooKeeper.

    The data normally comes from the KRaft settings in `resources`, with three exceptions:

    - The znode of a broker that is not in `brokers` stays as it is.
    - Settings that only ZooKeeper-mode Kafka knows are kept from the existing znode.
    - The Barnabas settings in `own_keys` are not written.
    """
    now = {_path_of(resource): config for resource, config in resources.items() if resource.type in _ROOTS}
    paths = {f"{BROKER_CONFIGS}/{name}" for name in tree.children(BROKER_CONFIGS)}
    paths |= {path for path in now if path.startswith(BROKER_CONFIGS)}
    for path in (*(f"{TOPIC_CONFIGS}/{name}" for name in topics), *sorted(paths)):
        is_topic = path.startswith(TOPIC_CONFIGS)
        if not is_topic and not _is_of(path.rpartition("/")[2], brokers):
            yield path, tree.nodes[path].data
            continue
        there = read_config(tree, path)
        config = {name: value for name, value in there.items() if not _is_known(name, is_topic=is_topic)}
        for name, value in now.get(path, {}).items():
            if name in own_keys:
                continue
            if not is_topic and _is_password(name):
                value = _encrypt_setting(path, name, value, there.get(name), secrets.get(path.rpartition("/")[2]))
            config[name] = value
        yield path, write_config(config)


_ROOTS: Final = {ConfigResourceType.TOPIC: TOPIC_CONFIGS, ConfigResourceType.BROKER: BROKER_CONFIGS}


def _path_of(resource: ConfigResource) -> str:
    return f"{_ROOTS[resource.type]}/{resource.name or DEFAULT}"


def _is_known(name: str, *, is_topic: bool) -> bool:
    return name in TOPIC_KEYS if is_topic else find_broker_key(name) is not None


def _encrypt_setting(path: str, key: str, value: str, there: str | None, secret: str | None) -> str:
    if secret is None:
        raise MigrationError(f"{key} of {path} is a password: the old brokers need a password.encoder.secret for it")
    if there is not None:
        try:
            if decrypt(there, secret) == value:
                return there
        except PasswordError:
            pass  # It was encrypted with another secret, and is written anew.
    return encrypt(value, secret)


class PasswordError(Exception):
    """Raised when a text is not an encrypted password, or was encrypted with another secret."""


def decrypt(text: str, secret: str) -> str:
    from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM
    from cryptography.hazmat.primitives.padding import PKCS7

    fields = dict(part.partition(":")[::2] for part in text.split(","))
    cipher, factory = _CIPHER.fullmatch(fields.get("cipherAlgorithm", "")), fields.get("keyFactoryAlgorithm", "")
    if cipher is None or _FACTORY.fullmatch(factory) is None:
        raise PasswordError("its encryption algorithm is not supported")
    try:
        content, vector = b64decode(fields["encryptedPassword"]), b64decode(fields["initializationVector"])
        key = _key(secret, factory, b64decode(fields["salt"]), int(fields["iterations"]), int(fields["keyLength"]))
        if cipher[1].startswith("GCM"):
            plain = AESGCM(key).decrypt(vector, content, None)
        else:
            decryptor = Cipher(algorithms.AES(key), modes.CBC(vector)).decryptor()
            unpadder = PKCS7(_BLOCK_BITS).unpadder()
            padded = decryptor.update(content) + decryptor.finalize()
            plain = unpadder.update(padded) + unpadder.finalize()
        password = plain.decode()
        if len(password) != int(fields["passwordLength"]):
            raise ValueError
    except Exception:  # Each of these steps has errors of its own, and all of them mean the same.
        raise PasswordError("it was encrypted with another secret, or is damaged") from None
    return password


def encrypt(password: str, secret: str) -> str:
    from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
    from cryptography.hazmat.primitives.padding import PKCS7

    salt, vector, iterations, bits = os.urandom(32), os.urandom(16), 4096, 128
    factory = "PBKDF2WithHmacSHA512"
    padder = PKCS7(_BLOCK_BITS).padder()
    padded = padder.update(password.encode()) + padder.finalize()
    encryptor = Cipher(algorithms.AES(_key(secret, factory, salt, iterations, bits)), modes.CBC(vector)).encryptor()
    fields = {
        "keyFactoryAlgorithm": factory,
        "cipherAlgorithm": "AES/CBC/PKCS5Padding",
        "encryptedPassword": b64encode(encryptor.update(padded) + encryptor.finalize()).decode(),
        "initializationVector": b64encode(vector).decode(),
        "salt": b64encode(salt).decode(),
        "iterations": str(iterations),
        "keyLength": str(bits),
        "passwordLength": str(len(password)),
    }
    return ",".join(f"{name}:{value}" for name, value in fields.items())


def _key(secret: str, factory: str, salt: bytes, iterations: int, bits: int) -> bytes:
    if not 0 < iterations <= _ITERATIONS_MAX or bits not in (128, 192, 256):
        raise ValueError
    return hashlib.pbkdf2_hmac(f"sha{factory.partition('SHA')[2]}", secret.encode(), salt, iterations, bits // 8)
