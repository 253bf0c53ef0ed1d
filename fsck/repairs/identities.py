"""Repairs a log directory's meta.properties, using the meta.properties of the node's other directories and the cluster
metadata.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from fsck.repairs.archive import Archive
from fsck.repairs.steps import LostRecords, UnrepairedDamage
from protocol.errors import DecodeError
from protocol.ids import Uuid, uuid_from_string, uuid_to_string
from storage.checkpoints import META_PROPERTIES, MetaProperties, read_properties
from storage.damage.unreadable import read_whole_file
from storage.files import Files, ReadableFiles
from storage.identity import read_meta_properties, write_meta_properties

_CLUSTER_ID: Final = re.compile(r"[\w.-]{1,64}", re.ASCII)


class IdentityStep:
    lost: Sequence[LostRecords] = ()
    size = 4096

    def __init__(self, files: Files, directory: str, properties: MetaProperties, notes: Sequence[str]) -> None:
        self.directory = directory
        self.path = f"{directory}/{META_PROPERTIES}"
        self.properties = properties
        self.notes = notes
        self._files = files

    @property
    def text(self) -> str:
        return f"writes it for node {self.properties.node_id} of cluster {self.properties.cluster_id}"

    def run(self, archive: Archive) -> None:
        archive.keep(META_PROPERTIES)
        write_meta_properties(self._files, self.directory, self.properties)


class _Partial(NamedTuple):
    cluster_id: str | None
    node_id: int | None
    directory_id: Uuid | None


class Owner(NamedTuple):
    """What the cluster metadata says about the node whose log directories are being repaired."""

    node_id: int | None
    registered: Mapping[int, Sequence[Uuid]]
    """The ids of the log directories that each broker has registered, by broker id."""
    main: str | None
    """The log directory that holds the metadata log. If the directories' meta.properties files disagree, this
    directory's file wins.
    """
    main_id: Uuid | None
    """The directory id by which the quorum knows this node as a voter. The log directory that holds the metadata log
    must have this id.
    """
    is_alone: bool
    """Whether this is a single-node cluster. If so, a lost cluster id can be replaced, because no other node has to
    know it.
    """


def plan_identities(
    files: Files, paths: Sequence[str], owner: Owner, *, new_uuid: Callable[[], Uuid]
) -> tuple[list[IdentityStep], list[UnrepairedDamage]]:
    """Plans the repair of each directory's meta.properties.

    Returns the steps, and the problems that cannot be resolved locally.
    """
    return _Planner(files, paths, owner, new_uuid).plan()


class _Planner:
    def __init__(self, files: Files, paths: Sequence[str], owner: Owner, new_uuid: Callable[[], Uuid]) -> None:
        self._files = files
        self._paths = sorted(paths, key=lambda path: path != owner.main)
        self._owner = owner
        self._new_uuid = new_uuid
        self._whole, self._partial = _read_all(files, paths)
        self._notes: list[str] = []
        self._cluster_id, self._node_id = self._find_node()
        self._ours = owner.registered.get(-1 if self._node_id is None else self._node_id, ())
        named = {each.directory_id for each in self._whole.values()}
        named |= {each.directory_id for each in self._partial.values()}
        self._free = [each for each in self._ours if each not in named and each != owner.main_id]
        """The directory ids that this node has registered, but that no meta.properties contains.

        These ids are given to directories that have lost their id.
        """
        self._used: set[Uuid] = set()

    def _find_node(self) -> tuple[str | None, int | None]:
        first = self._whole.get(self._owner.main or "")
        known = Counter((each.cluster_id, each.node_id) for each in self._whole.values() if None not in each[:2])
        found = (None, None) if first is None else first[:2]
        if found[0] is None and known:
            found = known.most_common(1)[0][0]
        if found[0] is not None:
            return found[0], found[1] if self._owner.node_id is None else self._owner.node_id
        cluster_id = next((each.cluster_id for each in self._partial.values() if each.cluster_id), None)
        node_id = next((each.node_id for each in self._partial.values() if each.node_id is not None), None)
        if cluster_id is None and self._owner.is_alone and self._partial:
            cluster_id = uuid_to_string(self._new_uuid())
            self._notes = ["the id of the cluster is not known here, so it gets a new one"]
        return cluster_id, self._owner.node_id if node_id is None else node_id

    def plan(self) -> tuple[list[IdentityStep], list[UnrepairedDamage]]:
        steps, left = [], []
        for path in self._paths:
            found = self._whole.get(path)
            if found is not None and found.node_id is None:
                continue  # It predates KRaft, which is legal.
            problem = self._problem_with(path, found)
            if problem is not None:
                left.append(problem)
                continue
            properties = MetaProperties(
                self._cluster_id, self._node_id, self._directory_id(path, found), found.version if found else 1
            )
            if properties != found:
                if found is not None and found.cluster_id != self._cluster_id:
                    self._notes = [f"it names cluster {found.cluster_id}, and the directory with the metadata another"]
                steps.append(IdentityStep(self._files, path, properties, self._notes))
                self._notes = []
        return steps, left

    def _problem_with(self, path: str, found: MetaProperties | None) -> UnrepairedDamage | None:
        file = f"{path}/{META_PROPERTIES}"
        if self._cluster_id is None or self._node_id is None:
            remedy = (
                "`barnabas format --ignore-formatted -t CLUSTER_ID -c FILE` writes it, with the cluster.id from "
                "meta.properties of the other nodes"
            )
            return UnrepairedDamage(file, "its node is not known here", remedy)
        if found is None or found[:2] == (self._cluster_id, self._node_id) or found.directory_id in self._ours:
            return None
        problem = f"it belongs to node {found.node_id} of cluster {found.cluster_id}, the others do not"
        return UnrepairedDamage(
            file, problem, "check it with those of its own node, and take it out of log.dirs of this one"
        )

    def _directory_id(self, path: str, found: MetaProperties | None) -> Uuid | None:
        directory_id = self._partial[path].directory_id if found is None else found.directory_id
        if found is not None and directory_id is None:
            return None  # A broker generates missing ids at startup.
        if path == self._owner.main and found is None and self._owner.main_id is not None:
            directory_id = self._owner.main_id
        if directory_id is None or directory_id in self._used:
            directory_id = self._free.pop(0) if self._free else self._new_uuid()
        self._used.add(directory_id)
        return directory_id


def _read_all(files: ReadableFiles, paths: Sequence[str]) -> tuple[dict[str, MetaProperties], dict[str, _Partial]]:
    whole: dict[str, MetaProperties] = {}
    partial = {}
    for path in paths:
        file = f"{path}/{META_PROPERTIES}"
        data = read_whole_file(files, file) if files.exists(file) else b""
        try:
            found = read_meta_properties(files, path)
        except DecodeError:
            found = None
        if found is None or found.cluster_id is None:
            partial[path] = _read_partly(data)
        else:
            whole[path] = found
    return whole, partial


def _read_partly(data: bytes) -> _Partial:
    values = read_properties(data)
    node_id = values.get("node.id", values.get("broker.id", ""))
    try:
        directory_id = uuid_from_string(values["directory.id"])
    except KeyError, ValueError:
        directory_id = None
    is_id = node_id.isdecimal() and node_id.isascii() and len(node_id) <= 10
    cluster_id = values.get("cluster.id", "")
    is_whole = _CLUSTER_ID.fullmatch(cluster_id) is not None
    return _Partial(cluster_id if is_whole else None, int(node_id) if is_id else None, directory_id)
