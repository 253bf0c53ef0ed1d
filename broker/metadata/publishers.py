"""The Publisher interface, by which components receive new metadata.

The loader calls the publishers in the order in which node.py installs them. The main publishers are:

    replacement     stops a broker if another machine has registered with the same broker id
    unsupported     stops a node that cannot serve the metadata
    cache           comes before all publishers that read it
    authorizer      loads the ACLs before any request is served with this metadata
    configuration   applies changed settings, before later publishers create anything that uses them
    quotas          applies client quotas
    revocation      closes the connections of deleted users
    broker only     in this order: resign coordinators, update replicas, elect coordinators, check the registration
    snapshots       writes an image that all of the above have seen
    controller      completes the requests that waited for this offset, whose effects are now visible on this node

Counterpart: MetadataPublisher, LoaderManifest, BrokerRegistrationTracker.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Generator
from typing import Final, NamedTuple, Protocol

from broker.environment.environment import Clock
from broker.environment.time_slicing import in_slices, run_to_completion
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage


class LoaderManifest(NamedTuple):
    """Describes where a metadata delta comes from.

    `is_snapshot` is true if the delta comes from a snapshot, and false if it comes from log batches. `size_bytes` is
    the size of those batches.
    """

    is_snapshot: bool
    size_bytes: int = 0
    leader_id: int | None = None
    leader_epoch: int = 0


type LongWork = Callable[[], Awaitable[None]]
"""An async function with which a metadata publisher finishes work that is too long for one event loop iteration.

The publisher returns the function, and the metadata loader calls it. The loader may be closed before that call. If the
publisher returned a coroutine object instead, that coroutine would then never be awaited.
"""


CHANGES_AT_ONCE: Final = 500
"""The maximum number of metadata changes of one kind that a publisher applies immediately. Larger numbers are applied
in time slices. A metadata snapshot may contain a hundred thousand changes."""


def work_on_changes(steps: Generator[None], count: int, clock: Clock) -> LongWork | None:
    """Applies a publisher's metadata changes by running `steps`. `count` is the number of changes.

    If there are only a few changes, they are applied immediately, and the result is None. If there are many, the result
    is a function that applies them in time slices.
    """
    if count > CHANGES_AT_ONCE:
        return lambda: in_slices(steps, clock)
    run_to_completion(steps)
    return None


class Publisher(Protocol):
    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> LongWork | None:
        """Receives the new metadata `image`, and the `delta` since the previous call.

        A publisher with much to do may return that work as an async function. The loader awaits it before calling the
        next publisher.
        """
        ...


class RegistrationTracker:
    """Makes the broker register again after an upgrade to a metadata.version that supports log directory ids. This is
    done only if the broker's current registration has no directory ids."""

    def __init__(self, node_id: int, register_again: Callable[[], None]) -> None:
        self._node_id = node_id
        self._register_again = register_again

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        cluster_delta = delta.cluster_delta
        touched = cluster_delta is not None and self._node_id in cluster_delta.brokers.changes
        if not touched and delta.metadata_version_change is None:
            return
        broker = image.cluster.brokers.get(self._node_id)
        if (
            broker is not None
            and not broker.directories
            and image.features.metadata_version.is_directory_assignment_supported
        ):
            self._register_again()
