"""Metadata that stops the node: unsupported feature levels, and ACLs that no authorizer would enforce."""

from __future__ import annotations

import pytest

from broker.metadata.bootstrap import BootstrapMetadata, default_bootstrap
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, MetadataImage
from broker.metadata.image_records import VersionedRecord
from broker.metadata.publishers import LoaderManifest
from broker.metadata.unsupported import (
    UnsupportedMetadataError,
    UnsupportedMetadataPublisher,
    activation_problems,
    refusals,
)
from protocol.metadata.security import AccessControlEntryRecord
from tests.support.controller import BOOTSTRAPPED, image_of, level_record, uuid

ACL = (AccessControlEntryRecord(id=uuid(1), resource_type=2, resource_name="t", principal="User:u", host="*"), 0)


def test_supported_metadata_is_not_refused() -> None:
    assert refusals(image_of()) == [] and refusals(EMPTY_IMAGE) == []
    assert activation_problems(image_of(), default_bootstrap()) == []
    assert activation_problems(EMPTY_IMAGE, default_bootstrap()) == []


def test_unsupported_levels_and_acls_are_refused_with_a_remedy() -> None:
    levels, acls = refusals(image_of(level_record("share.version", 3), ACL))
    assert "downgrade --feature share.version=2" in levels
    assert "1 ACL(s)" in acls and "--insecure-ignore authorizer" in acls
    assert refusals(image_of(ACL), {"authorizer"}) == []


def test_the_bootstrap_counts_while_the_log_is_empty() -> None:
    bootstrap = BootstrapMetadata([BOOTSTRAPPED, level_record("share.version", 3)], "the file")
    (problem,) = activation_problems(EMPTY_IMAGE, bootstrap)
    assert "share.version 3" in problem and "the file" in problem
    assert activation_problems(image_of(), bootstrap) == []


def test_the_publisher_stops_everything_behind_it() -> None:
    said: list[str] = []
    delta = MetadataDelta(EMPTY_IMAGE)
    for record, _ in (BOOTSTRAPPED, ACL):
        delta.replay(record)
    image = delta.apply(EMPTY_IMAGE.provenance)
    with pytest.raises(UnsupportedMetadataError, match=r"1 ACL\(s\)"):
        UnsupportedMetadataPublisher().on_metadata(delta, image, LoaderManifest(False))
    UnsupportedMetadataPublisher(["authorizer"], said.append).on_metadata(delta, image, LoaderManifest(False))
    assert said == ["1 ACL(s) in the metadata are not enforced."]
    UnsupportedMetadataPublisher().on_metadata(MetadataDelta(image), image, LoaderManifest(False))


def test_acls_that_are_added_later_stop_no_node() -> None:
    """This lets nodes get their authorizers one at a time, while the first ACLs are created."""
    said: list[str] = []
    open_node, secured = (
        UnsupportedMetadataPublisher(on_ignored=said.append),
        UnsupportedMetadataPublisher(has_authorizer=True),
    )
    empty = image_of()
    for publisher in (open_node, secured):
        publisher.on_metadata(delta_to(empty, BOOTSTRAPPED), empty, LoaderManifest(False))
    delta = delta_to(empty, ACL)
    for publisher in (open_node, secured):
        publisher.on_metadata(delta, delta.apply(empty.provenance), LoaderManifest(False))
    assert said == ["1 ACL(s) in the metadata are not enforced."]


def delta_to(image: MetadataImage, *records: VersionedRecord) -> MetadataDelta:
    delta = MetadataDelta(image)
    for record, _ in records:
        delta.replay(record)
    return delta
