"""Keeps this node from running with metadata that it does not support.

There are two cases:

- A feature is finalized above the level that this node supports.
- The metadata has ACLs, and this node has no authorizer to enforce them.

The node then stops, and explains the cause and the fix. Both cases are checked at startup, before the node writes
anything. Feature levels are also checked on every later metadata change. But ACLs that are created later do not stop a
running node, so that a cluster can be secured node by node.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

from broker.metadata.bootstrap import BootstrapMetadata
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import FeaturesImage, MetadataImage
from broker.metadata.publishers import LoaderManifest
from config.authorizer import STANDARD
from protocol.features import METADATA_VERSION, unserved_levels

AUTHORIZER = "authorizer"


class UnsupportedMetadataError(Exception):
    """The metadata needs something that this node does not support. `problems` lists each item with its fix."""

    def __init__(self, problems: list[str]) -> None:
        super().__init__("\n".join(problems))
        self.problems = problems


def refusals(image: MetadataImage, ignored: Collection[str] = ()) -> list[str]:
    """Returns the reasons why this node cannot run with the image. `ignored` holds the values given with
    --insecure-ignore.
    """
    problems = level_refusals(image.features)
    if image.acls.acls and AUTHORIZER not in ignored:
        problems.append(
            f"The metadata has {len(image.acls.acls)} ACL(s), and this node has no authorizer to enforce them: "
            f"every client could do everything. Set authorizer.class.name={STANDARD}, or start with "
            f"--insecure-ignore {AUTHORIZER}."
        )
    return problems


def activation_problems(image: MetadataImage, bootstrap: BootstrapMetadata) -> list[str]:
    """Returns the reasons why this controller cannot become active: the feature levels that it does not support.

    The levels come from the metadata log. If that log is empty, they come from the bootstrap records.
    """
    if image.features.metadata_version_level is not None:
        return level_refusals(image.features)
    levels = bootstrap.levels()
    if not unserved_levels(levels):
        return []
    asked = ", ".join(f"{name} {level}" for name, level in sorted(levels))
    return [
        f"{bootstrap.source} asks for {asked}, not all of which this node serves. As the cluster has never run, empty "
        "the directories and format them again with `barnabas format`. It takes the other options that the first "
        "formatting had, such as --standalone and --add-scram"
    ]


def level_refusals(features: FeaturesImage) -> list[str]:
    """Returns a message, with a fix, for each feature level of the cluster that this node does not support."""
    levels = list(features.finalized.items())
    if features.metadata_version_level is not None:
        levels.append((METADATA_VERSION, features.metadata_version_level))
    return unserved_levels(levels)


class UnsupportedMetadataPublisher:
    """A metadata publisher that stops this node if the node does not support the metadata. It does so by raising
    UnsupportedMetadataError. This publisher runs first, so that no other publisher sees unsupported metadata.
    """

    def __init__(
        self,
        ignored: Collection[str] = (),
        on_ignored: Callable[[str], None] | None = None,
        *,
        has_authorizer: bool = False,
    ) -> None:
        self._ignored = frozenset(ignored)
        self._on_ignored = on_ignored
        self._has_authorizer = has_authorizer

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if delta.features_delta is None and delta.acls_delta is None:
            return
        problems = refusals(image, {AUTHORIZER} if self._has_authorizer else self._ignored)
        if problems:
            raise UnsupportedMetadataError(problems)
        self._ignored |= {AUTHORIZER}
        if image.acls.acls and not self._has_authorizer and self._on_ignored is not None:
            self._on_ignored(f"{len(image.acls.acls)} ACL(s) in the metadata are not enforced.")
