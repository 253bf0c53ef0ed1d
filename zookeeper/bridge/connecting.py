"""Connects the bridge to ZooKeeper, with authentication if required."""

from __future__ import annotations

from typing import Final

from kazoo.client import KazooClient
from kazoo.exceptions import AuthFailedError, KazooException, NoAuthError
from kazoo.handlers.threading import KazooTimeoutError

from zookeeper.bridge.errors import NOT_AUTHORIZED, BridgeError
from zookeeper.migration.kazoo_client import CONNECT_S, Login, new_client

SESSION_S: Final = 18.0
"""The bridge's ZooKeeper session timeout, which equals Kafka's default for brokers.

If the bridge dies, the brokers' ephemeral znodes disappear after this time.
"""


def connect(address: str, login: Login = Login(), session_s: float = SESSION_S) -> KazooClient:  # noqa: B008
    """Connects to ZooKeeper, and returns the started client.

    `address` is HOST:PORT,HOST:PORT/CHROOT; a missing chroot is created. Raises BridgeError.
    """
    hosts, _, chroot = address.partition("/")
    chroot = chroot.strip("/")
    if chroot:
        top = _start_client(hosts, address, login, session_s)
        try:
            top.ensure_path(f"/{chroot}")
        except NoAuthError as error:
            raise BridgeError(NOT_AUTHORIZED) from error
        except KazooException as error:
            why = str(error) or type(error).__name__
            raise BridgeError(f"ZooKeeper at {address}: cannot create /{chroot} ({why})") from error
        finally:
            top.stop()
            top.close()
    return _start_client(address, address, login, session_s)


def _start_client(where: str, address: str, login: Login, session_s: float) -> KazooClient:
    client = new_client(where, login, session_s)
    try:
        client.start(timeout=CONNECT_S)
    except AuthFailedError as error:
        raise BridgeError(f"ZooKeeper at {address} rejected the login") from error
    except (KazooTimeoutError, KazooException, OSError) as error:
        raise BridgeError(f"ZooKeeper at {address} did not respond within {CONNECT_S:g} s") from error
    return client
