"""Helpers around the ZooKeeper client kazoo, for the migration and the bridge.

Requests are pipelined, since a large cluster has a znode per partition. The client has its own thread, and
authenticates again for each new ZooKeeper session.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, Final, NamedTuple

from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss, NoNodeError, OperationTimeoutError, SessionExpiredError
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.retry import KazooRetry
from kazoo.security import ACL, Id, Permissions, make_digest_acl_credential

from credentials.zookeeper import NewSocket, ZooKeeperHandler

AT_ONCE: Final = 1000
"""The maximum number of ZooKeeper requests in flight."""
CHANGES_AT_ONCE: Final = 200
BYTES_AT_ONCE: Final = 400_000
"""The maximum size of the znode changes in one ZooKeeper transaction.

By default, ZooKeeper accepts no request larger than a megabyte.
"""
CONNECT_S: Final = 15.0
RESPONSE_TIMEOUT_S: Final = 30.0
ANY_VERSION: Final = -1
INVALID_ACL: Final = "it rejected the ACL that a new znode inherits from its parent (InvalidACL)"

LOST: Final = (ConnectionLoss, SessionExpiredError, OperationTimeoutError, KazooTimeoutError)
"""The kazoo errors which mean that a request or its response was lost because the connection or the session failed.

The request may still have been applied.
"""

logger = logging.getLogger(__name__)
logging.getLogger("kazoo").setLevel(logging.CRITICAL)


class Login(NamedTuple):
    """The credentials for connecting to ZooKeeper.

    The field `sasl` holds the options of a SASL client. The field `digest` has the form USER:PASSWORD.
    """

    digest: str | None = None
    sasl: Mapping[str, str] | None = None
    tls: NewSocket | None = None

    def __repr__(self) -> str:
        return "Login(hidden)"


class Change(NamedTuple):
    path: str
    data: bytes | None
    """The znode's new data, or None to delete the znode. A znode can be deleted only if it has no children."""
    version: int | None = None
    """The version that the znode must have before the change.

    If this is None, a change with data creates a new znode, and a deletion accepts any version.
    """
    is_ephemeral: bool = False


def new_client(address: str, login: Login, session_s: float, retry: KazooRetry | None = None) -> KazooClient:
    """Returns a kazoo client that has not been started.

    `address` is HOST:PORT,HOST:PORT/CHROOT, and `retry` is the retry policy for requests.
    """
    hosts, _, chroot = address.partition("/")
    return KazooClient(
        hosts="/".join(filter(None, [hosts, chroot.strip("/")])),
        timeout=session_s,
        handler=ZooKeeperHandler(login.tls),
        auth_data=[("digest", login.digest)] if login.digest else None,
        sasl_options=dict(login.sasl) if login.sasl else None,
        use_ssl=login.tls is not None,
        connection_retry=KazooRetry(max_tries=-1, delay=0.1, max_delay=1, max_jitter=0.1),
        command_retry=retry,
    )


def inherit_acl(client: KazooClient, parent: Sequence[ACL]) -> list[ACL]:
    """Returns the ACL for a new znode, based on the ACL that this client has read from the parent znode.

    The new znode should get the same ACL. But if this client lacks the ADMIN permission, ZooKeeper masks each digest
    entry as `USER:x` (ZOOKEEPER-1392), and a copy of a masked entry would match nobody. This function restores the
    client's own entry from its password. It leaves out the other masked entries, with a warning.

    The users that are left out may be the only users with ADMIN. Nobody could then change the new znode's ACL. So if
    any user is left out, this function gives ADMIN to all remaining users that have CREATE. That gives them no new
    power, because they could have created the znode themselves, with any ACL.
    """
    logins = (text.partition(":") for scheme, text in client.auth_data if scheme == "digest")
    own = {f"{user}:x": make_digest_acl_credential(user, password) for user, _, password in logins}
    entries, masked = [], []
    for perms, (scheme, name) in parent:
        if scheme != "digest" or not name.endswith(":x"):
            entries.append(ACL(perms, Id(scheme, name)))
        elif name in own:
            entries.append(ACL(perms, Id(scheme, own[name])))
        else:
            masked.append(name.removesuffix(":x"))
    if not masked:
        return entries
    logger.warning(
        "ZooKeeper hides the digests of %s from this client, which lacks ADMIN. New znodes get their parent's ACL "
        "without these users, and with ADMIN for all who may create znodes",
        ", ".join(masked),
    )
    return [ACL(perms | Permissions.ADMIN if perms & Permissions.CREATE else perms, who) for perms, who in entries]


def ask(
    paths: Iterable[str], begin: Callable[[str], Any], retry: Callable[..., Any] | None = None
) -> Iterator[tuple[str, Any]]:
    """Sends a pipelined request for each path, and yields (path, result) for each znode that exists.

    `begin` sends one request without waiting. If the connection is lost during a request, the request is repeated
    through `retry`. If `retry` is None, the error is raised instead.
    """

    def ask_again(path: str) -> Any:
        return begin(path).get(timeout=RESPONSE_TIMEOUT_S)

    rest = iter(paths)
    while part := list(islice(rest, AT_ONCE)):
        for path, response in [(path, begin(path)) for path in part]:
            try:
                try:
                    found = response.get(timeout=RESPONSE_TIMEOUT_S)
                except LOST:
                    if retry is None:
                        raise
                    found = retry(ask_again, path)
            except NoNodeError:
                continue
            yield path, found


def portions(changes: Iterable[Change]) -> Iterator[list[Change]]:
    """Splits znode changes into lists that each fit into one ZooKeeper transaction."""
    part: list[Change] = []
    size = 0
    for change in changes:
        weight = len(change.path) + len(change.data or b"")
        if part and (len(part) == CHANGES_AT_ONCE or size + weight > BYTES_AT_ONCE):
            yield part
            part, size = [], 0
        part.append(change)
        size += weight
    if part:
        yield part


def begin_changes(
    client: KazooClient, changes: Sequence[Change], acl_of: Callable[[str], list[ACL]], known: Mapping[str, int]
) -> Any:
    """Starts a ZooKeeper transaction with `changes`, and returns kazoo's asynchronous result.

    `known` maps znode paths to expected versions. The transaction fails if one of these znodes has another version. The
    response has one result for each entry of `known`, followed by one for each change.
    """
    transaction = client.transaction()
    for path, version in known.items():
        transaction.check(path, version)
    for change in changes:
        if change.data is None:
            transaction.delete(change.path, ANY_VERSION if change.version is None else change.version)
        elif change.version is None:
            transaction.create(change.path, change.data, acl=acl_of(change.path), ephemeral=change.is_ephemeral)
        else:
            transaction.set_data(change.path, change.data, change.version)
    return transaction.commit_async()
