"""Formats empty directories as the log directories of a node.

    __cluster_metadata-0/      only in the metadata directory
      00000000000000000000-0000000000.checkpoint    a snapshot with the initial voters, feature levels and users
    meta.properties            in every directory; holds the cluster id, the node id and the directory id

The files are created in the order shown. meta.properties is written once everything else is durable, so its presence
marks a directory as formatted. If formatting is interrupted earlier, it is repeated. The metadata directory is
formatted after all other directories, so its meta.properties shows that the whole node is formatted.

Below metadata.version 4.4, the snapshot contains only the voters, and is written only for a dynamic quorum. The feature
levels and users then go into a bootstrap.checkpoint file in each directory, where releases before 4.4 expect them.
Counterpart: kafka-storage format, Formatter, DynamicVoters (KIP-631, KIP-853).
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from broker.environment.environment import Random
from broker.metadata.bootstrap import BOOTSTRAP_CHECKPOINT, BootstrapMetadata, encode_bootstrap
from broker.metadata.image_records import VersionedRecord
from config.node_config import NodeConfig
from config.scram_users import SCRAM_USERS_KEY, initial_scram_users
from protocol.errors import DecodeError
from protocol.features import (
    FEATURES,
    KRAFT_VERSION,
    LATEST_METADATA_VERSION,
    METADATA_VERSION,
    MetadataVersion,
    dependency_problem,
    parse_metadata_version,
    supported_features,
)
from protocol.ids import METADATA_TOPIC_NAME, Uuid, uuid_from_string, uuid_to_string
from raft.log import BOOTSTRAP_SNAPSHOT_ID
from raft.snapshots import MembershipAt, file_name
from raft.voters import Address, Endpoints, ReplicaKey, VoterNode, VoterSet
from storage.checkpoints import META_PROPERTIES, MetaProperties, decode_meta_properties, encode_meta_properties
from storage.files import Files, make_dirs_durably

METADATA_DIRECTORY: Final = f"{METADATA_TOPIC_NAME}-0"
_NO_RECORDS: Final = BootstrapMetadata([], "")

_VOTER = re.compile(r"(?P<id>\d+)@(?P<host>\[[^\]]+\]|[^:\[\]]+):(?P<port>\d+):(?P<directory>[A-Za-z0-9_-]+)")


class FormatError(Exception):
    """The directories cannot be formatted as asked. The text says why."""


class FormatOptions(NamedTuple):
    """The options of `kafka-storage format`.

    Each entry of `features` has the form "name=level". `initial_controllers` has the form "id@host:port:directory,...".
    """

    cluster_id: str
    ignore_formatted: bool = False
    release_version: str | None = None
    features: Sequence[str] = ()
    standalone: bool = False
    initial_controllers: str | None = None
    no_initial_controllers: bool = False
    add_scram: Sequence[str] = ()
    directory_id: Uuid | None = None
    """The directory id for the metadata directory. Set it if other nodes already expect a particular id. With None, a
    random id is generated."""


def format_directories(
    config: NodeConfig, options: FormatOptions, files: Files, random: Random, now_ms: int
) -> list[str]:
    """Formats the node's unformatted directories, and returns the lines to print about them.

    Raises FormatError or OSError.
    """
    if not options.cluster_id:
        raise FormatError("The cluster id is missing.")
    voters = initial_voters(config, options, random)
    levels = _feature_levels(config, options)
    directories = sorted({*config.log_dirs, config.metadata_log_dir})
    unformatted = _unformatted_directories(directories, config.node_id, options, files)
    if not unformatted:
        return ["All log directories are already formatted."]
    version = MetadataVersion(levels[METADATA_VERSION])
    bootstrap = BootstrapMetadata.of_levels(levels, "the format command")
    membership = MembershipAt(levels[KRAFT_VERSION], voters)
    passwords = initial_scram_users(config)
    if options.add_scram or passwords:
        users = _users(passwords, options.add_scram, version, random)
        bootstrap = bootstrap._replace(records=[*bootstrap.records, *users])
    lines: dict[str, str] = {}
    for directory in sorted(unformatted, key=config.metadata_log_dir.__eq__):
        is_metadata = directory == config.metadata_log_dir
        kind = _kind(is_metadata, voters, config.node_id)
        lines[directory] = f"Formatting {kind} {directory} with metadata.version {version}."
        directory_id = (is_metadata and options.directory_id) or random.uuid()
        if is_metadata and voters is not None:
            directory_id = _voter_directory(voters, config.node_id) or directory_id
        make_dirs_durably(files, directory)
        if version >= MetadataVersion.IBP_4_4_IV0:
            if is_metadata:
                _write_snapshot(files, directory, encode_bootstrap(bootstrap, now_ms, membership))
        else:
            if is_metadata and voters is not None:
                _write_snapshot(files, directory, encode_bootstrap(_NO_RECORDS, now_ms, membership))
            files.write_atomically(f"{directory}/{BOOTSTRAP_CHECKPOINT}", encode_bootstrap(bootstrap, now_ms))
        properties = MetaProperties(options.cluster_id, config.node_id, directory_id)
        files.write_atomically(f"{directory}/{META_PROPERTIES}", encode_meta_properties(properties))
    return [lines[directory] for directory in unformatted]


def _write_snapshot(files: Files, directory: str, content: bytes) -> None:
    metadata_directory = f"{directory}/{METADATA_DIRECTORY}"
    make_dirs_durably(files, metadata_directory)
    files.write_atomically(f"{metadata_directory}/{file_name(BOOTSTRAP_SNAPSHOT_ID)}", content)


def _users(
    passwords: Mapping[str, str], texts: Sequence[str], version: MetadataVersion, random: Random
) -> list[VersionedRecord]:
    """Returns the metadata records for the initial SCRAM users. `passwords` are from the settings. `texts` are the
    arguments of --add-scram. If a user is in both, `texts` takes precedence.
    """
    from broker.security.initial_users import credential_records  # few clusters begin with users
    from broker.security.scram_arguments import ScramArgumentError, credential_record

    if not version.is_scram_supported:
        origin = "--add-scram" if texts else f"SCRAM users ({SCRAM_USERS_KEY}): SCRAM"
        raise FormatError(f"{origin} needs metadata.version 3.5-IV2 or later, not {version}.")
    try:
        records = [*credential_records(passwords, random), *(credential_record(text, random.uuid()) for text in texts)]
        return [(record, 0) for record in records]
    except ScramArgumentError as error:
        raise FormatError(f"--add-scram: {error}") from None


def generate_cluster_id(random: Random) -> str:
    return uuid_to_string(random.uuid())


def _kind(is_metadata: bool, voters: VoterSet | None, node_id: int) -> str:
    if not is_metadata:
        return "data directory"
    if voters is None:
        return "metadata directory"
    return "dynamic metadata voter directory" if node_id in voters else "dynamic metadata directory"


def _unformatted_directories(
    directories: Sequence[str], node_id: int, options: FormatOptions, files: Files
) -> list[str]:
    """Returns the directories that have no meta.properties.

    Raises FormatError if a formatted directory belongs to another node or cluster. Unless `options.ignore_formatted` is
    set, raises FormatError if any directory is already formatted.
    """
    formatted = [directory for directory in directories if files.exists(f"{directory}/{META_PROPERTIES}")]
    for directory in formatted:
        try:
            properties = decode_meta_properties(files.read_bytes(f"{directory}/{META_PROPERTIES}"))
        except DecodeError as error:
            raise FormatError(f"{directory} has a {META_PROPERTIES} that cannot be read: {error}") from None
        if properties.cluster_id not in (None, options.cluster_id):
            raise FormatError(f"{directory} belongs to the cluster {properties.cluster_id}, not {options.cluster_id}.")
        if properties.node_id not in (None, node_id):
            raise FormatError(f"{directory} belongs to the node {properties.node_id}, not {node_id}.")
    if formatted and not options.ignore_formatted:
        raise FormatError(
            f"{formatted[0]} is already formatted. Use --ignore-formatted to skip it and format the others."
        )
    return [directory for directory in directories if directory not in formatted]


def initial_voters(config: NodeConfig, options: FormatOptions, random: Random) -> VoterSet | None:
    """Returns the initial voters to write into the metadata directory.

    None if the quorum is static, or if the node will learn the voters later.
    """
    flags = (options.standalone, options.initial_controllers is not None, options.no_initial_controllers)
    if sum(flags) > 1:
        raise FormatError("Only one of --standalone, --initial-controllers and --no-initial-controllers can be given.")
    if config.controller_quorum_voters:
        if options.standalone or options.initial_controllers is not None:
            raise FormatError(
                "controller.quorum.voters names a static quorum: for a dynamic one (--standalone, "
                "--initial-controllers) remove it and set controller.quorum.bootstrap.servers."
            )
        return None
    if options.initial_controllers is not None:
        return _parse_voters(options.initial_controllers, config.controller_listener_names[0])
    if options.standalone:
        return _standalone_voter(config, options.directory_id or random.uuid())
    if config.is_controller and not options.no_initial_controllers:
        raise FormatError(
            "This controller has no controller.quorum.voters, so name the voters: --standalone, "
            "--initial-controllers or --no-initial-controllers."
        )
    return None


def _standalone_voter(config: NodeConfig, directory_id: Uuid) -> VoterSet:
    if not config.is_controller:
        raise FormatError("--standalone is for controllers only.")
    endpoints = config.advertised_controller_listeners
    if not endpoints:
        raise FormatError("There is no controller listener to advertise.")
    address = Address(endpoints[0].host or "localhost", endpoints[0].port)
    return VoterSet([_voter(config.node_id, address, directory_id, config.controller_listener_names[0])])


def _parse_voters(text: str, listener_name: str) -> VoterSet:
    nodes = []
    for entry in text.split(","):
        match = _VOTER.fullmatch(entry.strip())
        if match is None or int(match["port"]) > 0xFFFF:
            raise FormatError(f"'{entry}' is not a valid initial controller: the format is id@host:port:directory-id.")
        try:
            directory_id = uuid_from_string(match["directory"])
        except ValueError as error:
            raise FormatError(f"'{entry}': {error}") from None
        address = Address(match["host"].strip("[]"), int(match["port"]))
        nodes.append(_voter(int(match["id"]), address, directory_id, listener_name))
    if len({node.key.id for node in nodes}) != len(nodes):
        raise FormatError("--initial-controllers names a controller twice.")
    return VoterSet(nodes)


def _voter(node_id: int, address: Address, directory_id: Uuid, listener_name: str) -> VoterNode:
    supported = FEATURES[KRAFT_VERSION].served
    return VoterNode(ReplicaKey(node_id, directory_id), Endpoints({listener_name: address}), 0, supported)


def _voter_directory(voters: VoterSet, node_id: int) -> Uuid | None:
    node = voters.get(node_id)
    return None if node is None else node.key.directory_id


def _feature_levels(config: NodeConfig, options: FormatOptions) -> dict[str, int]:
    """Returns the level of every feature, metadata.version and kraft.version included."""
    given = _parse_features(options.features)
    release = _release_version(given.pop(METADATA_VERSION, None), options.release_version)
    levels: dict[str, int] = {METADATA_VERSION: release}
    is_dynamic = not config.controller_quorum_voters
    for feature in FEATURES.values():
        level = given.pop(feature.name, None)
        if feature.name == KRAFT_VERSION:
            levels[feature.name] = _kraft_version(level, is_dynamic)
        else:
            levels[feature.name] = feature.default_level(release) if level is None else level
    if given:
        known = ", ".join(sorted({METADATA_VERSION, *FEATURES}))
        raise FormatError(f"There is no feature {min(given)}; the known features are {known}.")
    supported = supported_features()
    for name, level in levels.items():
        if level != 0 and (name not in supported or not supported[name].includes(level)):
            raise FormatError(f"{name}={level}: this node supports {supported.get(name, 0)} only.")
        problem = dependency_problem(name, level, levels) if name in FEATURES else None
        if problem is not None:
            raise FormatError(problem)
    return levels


def _parse_features(texts: Sequence[str]) -> dict[str, int]:
    levels = {}
    for text in texts:
        name, equals, level = text.partition("=")
        if not equals or not re.fullmatch(r"\s*[0-9]{1,5}\s*", level):
            raise FormatError(f"'{text}' is not of the form name=level.")
        levels[name.strip()] = int(level)
    return levels


def _release_version(level: int | None, release: str | None) -> MetadataVersion:
    if level is not None and release is not None:
        raise FormatError("Both --release-version and --feature metadata.version are given.")
    try:
        if level is not None:
            return MetadataVersion(level)
        return LATEST_METADATA_VERSION if release is None else parse_metadata_version(release)
    except ValueError as error:
        raise FormatError(f"metadata.version: {error}") from None


def _kraft_version(level: int | None, is_dynamic: bool) -> int:
    if level is None:
        return 1 if is_dynamic else 0
    if is_dynamic and level == 0:
        raise FormatError("kraft.version cannot be 0 for a dynamic quorum, one without controller.quorum.voters.")
    if not is_dynamic and level > 0:
        raise FormatError(f"kraft.version cannot be {level} for the static quorum that controller.quorum.voters names.")
    return level
