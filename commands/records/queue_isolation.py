"""Keeps `consume --queue` from printing records of aborted or open transactions.

A queue's isolation level is a setting of its share group, which also applies to the group's other workers. So the
command does not change it, and stops before the first record of a transaction instead.
"""

from __future__ import annotations

from functools import cached_property
from typing import Final

from admin.columns import Records
from client.advice import command
from client.client import Client
from client.configs import DEFAULT, GROUP, Resource, describe_configs
from client.errors import ClientError
from commands.connecting.librdkafka import warn

SHARE_ISOLATION: Final = "share.isolation.level"


class QueueIsolationCheck:
    def __init__(self, client: Client, group: str) -> None:
        self._client, self._group = client, group

    def observe(self, records: Records) -> None:
        """Raises ClientError if the records may be aborted, and nobody has chosen to get such records."""
        if records.is_transactional and self._is_uncommitted_by_default:
            raise ClientError(
                f"{records.partition.topic} has transactions, and the queue would also deliver aborted records. To "
                f"leave them out, run `{share_isolation_command(self._group)}`. To get them, add --read-uncommitted"
            )

    @cached_property
    def _is_uncommitted_by_default(self) -> bool:
        resource = Resource(GROUP, self._group)
        try:
            entries = describe_configs(self._client, [resource], keys=[SHARE_ISOLATION])[resource]
        except ClientError as error:  # A worker needs no DescribeConfigs.
            warn(f"It is not known whether {SHARE_ISOLATION} leaves out the records of aborted transactions. {error}")
            return False
        return any(each.config_source == DEFAULT and each.value == "read_uncommitted" for each in entries)


def share_isolation_command(group: str) -> str:
    return command("config", "set", "group", names=[group, f"{SHARE_ISOLATION}=read_committed"])
