"""A model of the nodes that the setup commands start. They read real files, and write points to real stores."""

from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple
from uuid import uuid4

from admin.node_file import VoterKey
from admin.votes import VoterStatus
from broker.backup.jobs import claim_empty_store
from broker.node.formatting import METADATA_DIRECTORY
from client.availability.rules import Liveness
from client.errors import UnreachableError
from commands.setup.file_changes import read_settings
from commands.setup.host_checks import read_identity
from commands.setup.leftover_settings import CORDONED
from commands.setup.members import Member, Membership
from commands.setup.node_settings import NodeSpec, read_spec
from commands.setup.plan import SetupError
from config.backup_secret import SECRET_KEY, SECRET_VARIABLE, BackupSecret, parse_secret
from config.restore_keys import GENERATION
from config.single_node import CLUSTER_ID_KEY
from credentials.errors import HandshakeError
from restore.store_access import open_retrying_backup
from storage.backup.chain import Chain
from storage.backup.points import Point, PointHeader
from storage.backup.secret_check import check_secret
from storage.checkpoints import MetaProperties
from storage.files import DiskFiles
from storage.identity import write_meta_properties
from storage.remote.errors import StoreError
from storage.remote.location import parse_url


class Node(NamedTuple):
    """A node's files, as it has read them at its start."""

    spec: NodeSpec
    settings: dict[str, str]
    secret: BackupSecret | None
    ca: str
    process: object

    @property
    def directories(self):
        return [Path(each) for each in self.settings["log.dirs"].split(",")]

    @property
    def backup(self):
        return self.settings.get("barnabas.backup.url"), self.secret

    def open_backup(self):
        store = open_retrying_backup(parse_url(self.backup[0]), self.secret)
        check_secret(store)
        return store


def read_node(installation):
    settings = read_settings(installation.server_settings)
    secret = read_settings(installation.node_variables).get(SECRET_VARIABLE, settings.get(SECRET_KEY))
    ca = installation.ca.read_text()
    return Node(read_spec(installation), settings, secret and parse_secret(secret), ca, object())


def read_generation(folder):
    """Each log of the model holds only the generation of the cluster that has written it."""
    return (folder / "generation").read_text() if folder.exists() else None


class SimulatedCluster:
    def __init__(self):
        self.running = {}
        """By the node's folder."""
        self.registered = {}
        self.broker_settings = defaultdict(dict)
        """The dynamic settings by node id. As in Kafka, they outlive the registration."""
        self.voters = {1}
        self.generation = ""
        self.key_serial = None
        self.last_value = ""
        self.last_error = ""

    def format(self, installation):
        node = read_node(installation)
        for each in node.directories:
            if read_identity(each) is None:
                identity = MetaProperties(node.settings[CLUSTER_ID_KEY], node.spec.id, uuid4().bytes)
                write_meta_properties(DiskFiles(), str(each), identity)

    def restore(self, installation):
        assert not self.running, "a restore splits the cluster"
        node = read_node(installation)
        if any(map(read_identity, node.directories)):
            raise SetupError("`barnabas restore` has failed: a directory has the data of a node")
        point = Chain(node.open_backup()).latest()
        self.registered, self.voters, self.generation = {}, {1}, uuid4().hex
        self.broker_settings.clear()
        self.last_value, self.key_serial = point.metadata_key, point.metadata_offset
        self._append_point(node, point)
        self.format(installation)

    def start(self, installation):
        if installation.folder in self.running:
            return
        node = read_node(installation)
        for each in node.directories:
            if getattr(read_identity(each), "node_id", None) != node.spec.id:
                self.last_error = f"{each} is not formatted for this node"
                return
        for log in (node.spec.data / METADATA_DIRECTORY, *(each / "orders-0" for each in node.directories)):
            assert read_generation(log) in (None, self.generation), f"{log} is from before the restore"
            if not log.exists():
                log.mkdir()
                (log / "generation").write_text(self.generation)
        self.running[installation.folder] = node
        self.registered[node.spec.id] = node.spec
        if all(node.backup):
            with suppress(StoreError):
                claim_empty_store(node.open_backup(), uuid4().bytes)
        self.back_up()

    def back_up(self):
        """Returns the reason of a failure."""
        node, *others = self.running.values()
        if node.backup[0] is None or any(each.backup != node.backup for each in others):
            return "the nodes have no common backup"
        try:
            latest = Chain(node.open_backup()).latest()
            if latest is not None and latest.generation != (self.generation or latest.cluster_id):
                return "it is fenced"
            if latest is None or (latest.metadata_key, latest.metadata_offset) != (self.last_value, self.key_serial):
                self._append_point(node, latest)
        except StoreError as error:
            return str(error)
        return None

    def _append_point(self, node, latest):
        """The fields for the metadata hold the whole state of the model."""
        store, cluster_id = node.open_backup(), node.settings[CLUSTER_ID_KEY]
        claim_empty_store(store, uuid4().bytes)
        number = latest.number + 1 if latest else 1
        header = PointHeader(
            number=number,
            base=number,
            time_ms=number,
            cluster_id=cluster_id,
            generation=self.generation or cluster_id,
            generation_start=1,
            metadata_key=self.last_value,
            metadata_offset=self.key_serial or 1,
        )
        Chain(store).append(Point(header=header))

    def find_nodes_at(self, addresses):
        wanted = set(map(str, addresses))
        return [
            each
            for each in self.running.values()
            if wanted & {str(each.spec.broker_address), str(each.spec.controller_address)}
        ]

    def list_serving(self, ca, addresses):
        """Raises UnreachableError unless a client with this CA and these addresses reaches a quorum."""
        found = self.find_nodes_at(addresses)
        if found and all(each.ca != ca for each in found):
            raise UnreachableError("the certificate is not trusted") from HandshakeError("unknown CA")
        serving = {each.spec.id: each for each in self.running.values() if each.ca == ca}
        if not found or 2 * len(self.voters & serving.keys()) <= len(self.voters):
            raise UnreachableError("no node responds")
        return serving

    def list_usable_settings(self, node):
        """A node ignores a cordon that names a path outside its log.dirs."""
        stored = dict(self.broker_settings[node.spec.id])
        if not {*stored.get(CORDONED, "*").split(",")} <= {"*", *map(str, node.directories)}:
            del stored[CORDONED]
        return stored

    def alter_settings(self, node_id, changes, deletions=()):
        assert any(each.spec.id == node_id for each in self.running.values()), "only a running broker accepts settings"
        settings = self.broker_settings[node_id] | changes
        self.broker_settings[node_id] = {name: value for name, value in settings.items() if name not in deletions}

    def describe_settings(self, node):
        settings = {**node.settings, **self.list_usable_settings(node), SECRET_KEY: "", GENERATION: self.generation}
        if node.backup[0]:
            settings["barnabas.backup.status.secret.id"] = node.secret.id.hex() if node.secret else ""
        return settings

    def describe_members(self, settings):
        """`settings` are those of the serving nodes."""
        voters, running = frozenset(self.voters), frozenset(settings)
        votes = VoterStatus(
            {each: VoterKey(each, bytes(16)) for each in voters},
            frozenset(),
            frozenset(),
            Liveness(voters, voters & running, running - voters, running),
            {each: {"CONTROLLER": self.registered[each].controller_address} for each in voters},
        )
        nodes = sorted(self.registered.items())
        return Membership({id_: Member(id_, each.broker_address, settings.get(id_, {})) for id_, each in nodes}, votes)
