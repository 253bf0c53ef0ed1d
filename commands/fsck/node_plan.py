"""Plans `barnabas fsck --repair` for all log directories of a node."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from broker.metadata.raft_log import DIRECTORY_NAME
from fsck.checks.directory import DirectoryReport
from fsck.checks.findings import Finding, FindingKind
from fsck.metadata_repair import known_cluster, plan_metadata
from fsck.metadata_salvage import SalvagedMetadata
from fsck.repairs.directory import Plan, foreign_folders, plan_repair
from protocol.errors import DecodeError
from protocol.ids import Uuid
from storage.checkpoints import MetaProperties
from storage.files import Files
from storage.identity import read_meta_properties


def plan_node(
    files: Files,
    reports: Mapping[str, DirectoryReport],
    findings: Sequence[Finding],
    *,
    new_uuid: Callable[[], Uuid],
    now_ms: int,
    is_only_replica: bool = False,
) -> Plan:
    """Returns the repair plan for the findings of a check."""
    if all(each.kind is FindingKind.NOTE for each in findings) and not foreign_folders(files, reports):
        return Plan([], [])
    directory = next((path for path in reports if files.is_dir(f"{path}/{DIRECTORY_NAME}")), None)
    cluster = None
    plan = Plan([], [])
    if directory is not None:
        metadata = SalvagedMetadata(files, f"{directory}/{DIRECTORY_NAME}")
        identities = _identities(files, reports)
        node_id = _node_of(metadata, directory, identities)
        cluster = known_cluster(metadata, node_id)
        plan = Plan(
            *plan_metadata(
                files,
                directory,
                metadata,
                findings,
                reports,
                node_id=node_id,
                directory_ids={path: each.directory_id for path, each in identities.items() if each.directory_id},
                now_ms=now_ms,
                is_only_replica=is_only_replica,
            )
        )
    others = plan_repair(
        files, reports, findings, cluster, new_uuid=new_uuid, now_ms=now_ms, is_only_replica=is_only_replica
    )
    return Plan([*plan.steps, *others.steps], [*plan.left, *others.left])


def _node_of(metadata: SalvagedMetadata, directory: str, identities: Mapping[str, MetaProperties]) -> int | None:
    """Returns the id of the node that owns the log directories, or None if it is unknown.

    Three sources are tried in order. The first is the broker that has registered the directories in the cluster
    metadata. The second is the node id in the meta.properties files; the file in `directory` is tried first. Finally,
    if the cluster has only one node, its id is used.
    """
    ids = {each.directory_id for each in identities.values()}
    brokers = metadata.image.cluster.brokers
    registered = [each.id for each in brokers.values() if not ids.isdisjoint(each.directories)]
    if len(registered) == 1:
        return registered[0]
    told = [identities[path].node_id for path in sorted(identities, key=lambda path: path != directory)]
    nodes = {*brokers, *metadata.voter_ids}
    return next((each for each in told if each is not None), next(iter(nodes)) if len(nodes) == 1 else None)


def _identities(files: Files, paths: Mapping[str, object]) -> dict[str, MetaProperties]:
    found = {}
    for path in paths:
        try:
            properties = read_meta_properties(files, path)
        except DecodeError:
            continue
        if properties is not None:
            found[path] = properties
    return found
