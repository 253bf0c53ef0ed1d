"""Finds broker settings that give everyone access."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

import msgspec

from admin.diagnosis.snapshot import Broker, OpenAccess, Snapshot
from client.client import Client
from client.configs import BROKER, Entry, Resource, describe_configs
from client.errors import ClientError
from config import authorizer
from config.single_node import CLUSTER_ID_KEY
from protocol.extensions.settings_status import SETTINGS_STATUS_KEY

_ANONYMOUS: Final = "User:ANONYMOUS"


def collect_open_access(client: Client, snapshot: Snapshot, broker: Broker, entries: Sequence[Entry]) -> None:
    """Stores in `broker.open_access` the ways in which the broker's settings give everyone access, if `barnabas init`
    has set it up.

    `entries` are the broker's settings from DescribeConfigs. DescribeConfigs hides the values of the authorizer's
    settings, such as super.users. If these values matter, they are fetched with another request.
    """
    settings = {each.name: each.value for each in entries}
    if not settings.get(CLUSTER_ID_KEY):
        return
    if not settings.get(authorizer.CLASS):
        broker.open_access = [OpenAccess.NO_AUTHORIZER]
        return
    has_anonymous_users = _has_listener_without_login(settings)
    if authorizer.ALLOW_EVERYONE not in settings and not has_anonymous_users:
        return
    try:
        hidden = _ask_hidden_settings(client, broker.id)
    except ClientError as error:
        snapshot.unknown[f"whether node {broker.id} requires ACLs"] = str(error)
        return
    if authorizer.is_everyone_allowed(hidden):
        broker.open_access.append(OpenAccess.WITHOUT_ACL)
    if has_anonymous_users and _ANONYMOUS in authorizer.split_super_users(hidden.get(authorizer.SUPER_USERS) or ""):
        broker.open_access.append(OpenAccess.ANONYMOUS_SUPER_USER)


def allows_without_acl(client: Client, broker_id: int) -> bool:
    """Whether a broker lets every user use the resources that have no ACL. Raises ClientError if that is unknown."""
    resource = Resource(BROKER, str(broker_id))
    if not describe_configs(client, [resource], keys=[authorizer.ALLOW_EVERYONE])[resource]:
        return False
    return authorizer.is_everyone_allowed(_ask_hidden_settings(client, broker_id))


def _has_listener_without_login(settings: Mapping[str, str | None]) -> bool:
    def split(key: str) -> dict[str, str]:
        pairs = (each.strip().upper().partition(":") for each in (settings.get(key) or "").split(","))
        return {name: rest for name, _, rest in pairs}

    protocols = split("listener.security.protocol.map")
    for name in split("listeners"):
        client_auth = settings.get(f"listener.name.{name.lower()}.ssl.client.auth") or settings.get("ssl.client.auth")
        protocol = protocols.get(name, name)
        if protocol == "PLAINTEXT" or (protocol == "SSL" and (client_auth or "").lower() != "required"):
            return True
    return False


def _ask_hidden_settings(client: Client, broker_id: int) -> dict[str, str | None]:
    """Fetches the authorizer settings that DescribeConfigs normally hides. Only an administrator may do so."""
    resource = Resource(BROKER, str(broker_id))
    for each in describe_configs(client, [resource], keys=[SETTINGS_STATUS_KEY])[resource]:
        if each.name == SETTINGS_STATUS_KEY and each.value:
            with suppress(msgspec.DecodeError):
                return msgspec.json.decode(each.value, type=dict[str, str | None])
    raise ClientError("its release does not report the authorizer's settings")
