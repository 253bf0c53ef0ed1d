"""Prevents a replaced machine from registering again with its old broker id.

Suppose that a broker's machine is replaced, and the old machine is later switched on again. While the new machine is
restarting, the old machine could register in its place. The old machine would then serve its outdated logs, and the new
machine could no longer register. Apache Kafka does not prevent this.

Here the controller notices a replacement when a broker registers with none of its previous log directories. The new
registration then gets a list of those previous directories, and the controller rejects any process that tries to
register with them. The list is kept until the broker is unregistered.
"""

from __future__ import annotations

from typing import Final

from broker.controller.event_queue import Steps
from broker.controller.leadership import concerned_partitions, has_no_leader
from broker.metadata.image import MetadataImage
from broker.metadata.partitions import PartitionRegistration
from broker.metadata.registrations import LOST_DIRECTORY, BrokerRegistration
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid
from protocol.messages.broker_registration import BrokerRegistrationRequest

REPLACED_DIRECTORIES_MAX: Final = 100


def check_not_replaced(
    image: MetadataImage, existing: BrokerRegistration, request: BrokerRegistrationRequest, voter_directory: Uuid | None
) -> Steps[None]:
    """Raises ApiError if a broker tries to register with old log directories that newer ones have replaced.

    `voter_directory` is the broker's directory id as a voter of the metadata quorum, or None if the broker is no voter.
    The old directories are still accepted in two cases:

    1. They include `voter_directory`.
    2. The old directories may hold the broker's replica of a leaderless partition, for example because the broker was
       once started with the wrong disk. In this case, the broker's address must be unchanged, and the newer directories
       must not include `voter_directory`.
    """
    if not existing.has_replaced(request.log_dirs) or voter_directory in request.log_dirs:
        return

    def waits_for_directory(partition: PartitionRegistration) -> bool:
        return has_no_leader(partition) and partition.directory(existing.id) in (*request.log_dirs, LOST_DIRECTORY)

    addresses = {(each.host, each.port) for each in existing.listeners.values()}
    is_same_address = addresses == {(each.host, each.port) for each in request.listeners}
    may_return = is_same_address and voter_directory not in existing.directories
    if not may_return or not (yield from concerned_partitions(image, waits_for_directory, 1)):
        raise ApiError(ErrorCode.INVALID_REGISTRATION, f"Broker {existing.id} has replaced these log directories.")


def list_replaced_directories(existing: BrokerRegistration, directories: list[Uuid]) -> tuple[Uuid, ...]:
    """Returns the updated list of a broker's replaced log directories. The broker is registering again with
    `directories`.

    If all of `directories` are new, the broker's disks were replaced. The directories of its previous registration are
    then added to the list. Otherwise the list stays as it is.
    """
    known = {*existing.directories, *existing.replaced_directories}
    # A restore writes registrations without listeners. Their directories are up to date, and have yet to start.
    if existing.listeners and known.isdisjoint(directories):
        return (*existing.replaced_directories, *existing.directories)[-REPLACED_DIRECTORIES_MAX:]
    return existing.replaced_directories
