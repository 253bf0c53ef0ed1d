"""The users that the setup commands create, and their ACLs."""

from __future__ import annotations

import secrets
from collections.abc import Iterable
from typing import Final

from admin.generated_passwords import GENERATED_ITERATIONS, is_generated_password
from broker.metadata.image import MetadataImage
from client.acls import Entry, Pattern, create_all_acls
from client.addresses import Address
from client.client import Client
from client.errors import LoginRefusedError
from client.settings import settings_of
from client.users import NewPassword, alter_passwords, describe_passwords
from commands.setup.cluster_key import PASSWORD_BYTES, ClusterKey
from commands.setup.members import SETTINGS
from commands.setup.node_settings import ADMIN_USER, REGISTRY_USER, build_login, build_trust
from commands.setup.plan import wait_until_clear
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.internal_topics import REGISTRY_GROUP_ID, SCHEMAS_TOPIC
from protocol.sasl.scram import SCRAM_SHA_512

_SERIALS: Final = range(1, 800)
"""The possible serial numbers of a cluster key. The serial number grows with each `replace-key`.

The cluster must remember the serial number, so the setup commands encode it in the SCRAM credentials of the built-in
users. They set each credential's iteration count to GENERATED_ITERATIONS (4127) plus the serial number. For example,
4129 iterations mean serial number 2.

A password that is set by hand typically has 5000 or 8192 iterations. Those counts would mean the serial numbers 873 and
4065, so this range ends below both.
"""
BUILT_IN_USERS: Final = (ADMIN_USER, REGISTRY_USER)
SCHEMAS: Final = Pattern(ResourceType.TOPIC, SCHEMAS_TOPIC, PatternType.LITERAL)
REGISTRY_GROUP: Final = Pattern(ResourceType.GROUP, REGISTRY_GROUP_ID, PatternType.LITERAL)


def generate_password() -> str:
    return secrets.token_hex(PASSWORD_BYTES)


def list_users(client: Client) -> tuple[list[str], list[str]]:
    """Returns two lists of users: those that `barnabas client` created, and those with a manually set password."""
    users = {name: each for name, each in sorted(describe_passwords(client).items()) if name not in BUILT_IN_USERS}
    generated = [name for name, each in users.items() if is_generated_password(each)]
    return generated, [name for name in users if name not in generated]


def set_password(client: Client, user: str, password: str, iterations: int = GENERATED_ITERATIONS) -> None:
    alter_passwords(client, user, {SCRAM_SHA_512: NewPassword(password, iterations)})


def allow_registry(client: Client) -> None:
    on_topic = (Operation.READ, Operation.WRITE, Operation.CREATE, Operation.DESCRIBE_CONFIGS)
    create_all_acls(
        client, {SCHEMAS: allow(REGISTRY_USER, *on_topic), REGISTRY_GROUP: allow(REGISTRY_USER, Operation.READ)}
    )


def set_built_in_users(client: Client, key: ClusterKey) -> None:
    allow_registry(client)
    for user in BUILT_IN_USERS:
        set_password(client, user, key.derive_password(user), GENERATED_ITERATIONS + key.serial)


def find_key_serial(image: MetadataImage) -> int:
    """Returns the cluster key's serial number. The number grows with each `replace-key`, and is encoded in the SCRAM
    iteration counts of the built-in users.
    """
    credentials = [image.scram.credentials.get((SCRAM_SHA_512.type, user)) for user in BUILT_IN_USERS]
    return _find_serial(each.iterations for each in credentials if each is not None) or 1


def read_key_serial(client: Client) -> int | None:
    """Asks a running cluster for the serial number of its cluster key.

    The number is encoded in the SCRAM iteration counts of the built-in users (see `_SERIALS`). Returns None if no count
    encodes a number, for example because all passwords were set by hand.
    """
    return _find_serial(each.get(SCRAM_SHA_512.name, 0) for each in describe_passwords(client, BUILT_IN_USERS).values())


def _find_serial(iterations: Iterable[int]) -> int | None:
    serials = [each - GENERATED_ITERATIONS for each in iterations]
    return max((each for each in serials if each in _SERIALS), default=None)


def allow(user: str, *operations: Operation) -> list[Entry]:
    return [Entry(f"User:{user}", "*", each, Permission.ALLOW) for each in operations]


def can_log_in(address: Address, ca: str, user: str, password: str) -> bool:
    """Whether the node at `address` accepts the user's password. Raises ClientError if the node cannot be asked."""
    with Client([address], settings_of(build_login(user, password) | build_trust(ca), SETTINGS)) as client:
        try:
            client.retry(client.view)
        except LoginRefusedError:
            return False
    return True


def wait_for_login(addresses: Iterable[Address], ca: str, user: str, password: str) -> None:
    """Waits until the nodes at all `addresses` accept the user's password. A changed password takes a moment to reach
    every node.
    """
    pending = list(addresses)

    def find_obstacle() -> str | None:
        pending[:] = [each for each in pending if not can_log_in(each, ca, user, password)]
        return f"{pending[0]} rejects the password of {user}" if pending else None

    wait_until_clear(find_obstacle)
