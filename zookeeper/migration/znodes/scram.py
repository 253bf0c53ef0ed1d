"""Users' SCRAM credentials in ZooKeeper. Each credential is a setting in /config/users/NAME, such as
"SCRAM-SHA-256":"salt=BASE64,stored_key=BASE64,server_key=BASE64,iterations=4096". Counterpart: ScramCredentialUtils.
"""

from __future__ import annotations

from base64 import b64decode, b64encode
from typing import Final

from broker.metadata.image import ScramCredential
from protocol.sasl.scram import MECHANISMS
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes.configs import read_config
from zookeeper.migration.znodes.content import from_path, unreadable
from zookeeper.migration.znodes.quotas import USERS

_KEYS: Final = ("salt", "stored_key", "server_key")


def read_credentials(tree: Tree) -> dict[tuple[int, str], ScramCredential]:
    found = {}
    for encoded in tree.children(USERS):
        name = from_path(encoded)
        if name is None:
            continue
        path = f"{USERS}/{encoded}"
        for key, value in read_config(tree, path).items():
            if key in MECHANISMS:
                found[MECHANISMS[key].type, name] = _credential(path, key, value)
    return found


def _credential(path: str, mechanism: str, text: str) -> ScramCredential:
    fields = dict(part.partition("=")[::2] for part in text.split(","))
    try:
        salt, stored_key, server_key = (b64decode(fields[name], validate=True) for name in _KEYS)
        return ScramCredential(salt, stored_key, server_key, int(fields["iterations"]))
    except KeyError, ValueError:
        raise unreadable(path, f"its {mechanism} is not a credential") from None


def credential_text(credential: ScramCredential) -> str:
    salt, stored_key, server_key = (b64encode(each).decode() for each in credential[:3])
    return f"salt={salt},stored_key={stored_key},server_key={server_key},iterations={credential.iterations}"
