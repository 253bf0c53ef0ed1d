"""Connects to a running cluster, lists its nodes, and waits until nodes can be stopped safely."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from admin.votes import VoterStatus, observe_votes
from client.addresses import Address, parse_addresses
from client.availability.admin_source import observe_for_stop
from client.availability.rules import Allowances, describe_obstacles
from client.broker_hosts import complete_hosts, read_inter_broker_host
from client.client import Client
from client.cluster import brokers, describe_quorum
from client.configs import BROKER, Resource, describe_configs
from client.errors import ClientError, RefusedError, UnreachableError
from client.settings import Settings, settings_of
from commands.connecting.connection import open_client, with_sudo_user
from commands.connecting.target import Target
from commands.setup.cluster_key import ClusterKey
from commands.setup.host_checks import check_reachable
from commands.setup.installation import Installation
from commands.setup.node_settings import ADMIN_USER, CLIENTS, CONTROLLER, build_trust
from commands.setup.plan import WAIT_S, wait_until_clear

SETTINGS: Final = Settings(contact_timeout_s=10)
PROBE_SETTINGS: Final = Settings(request_timeout_s=3, setup_timeout_s=3)
ELECTION_S: Final = 10.0


class Member(NamedTuple):
    """A registered broker."""

    id: int
    address: Address
    """The broker's address on the listener that this command is connected to."""
    settings: Mapping[str, str]
    """The broker's settings. Empty if the broker is fenced or not running."""

    @property
    def is_serving(self) -> bool:
        return bool(self.settings)

    @property
    def endpoints(self) -> dict[str, Address]:
        """The broker's advertised addresses, by listener name."""
        found = {}
        for key in ("listeners", "advertised.listeners"):
            for entry in filter(None, map(str.strip, self.settings.get(key, "").split(","))):
                name, _, address = entry.partition("://")
                host, _, port = address.rpartition(":")
                is_wildcard = host in ("", "0.0.0.0", "[::]")
                found[name.upper()] = Address(self.address.host if is_wildcard else host.strip("[]"), int(port))
        return found

    @property
    def controller_endpoints(self) -> dict[str, Address]:
        """The node's controller addresses, by listener name. Empty if it is only a broker."""
        endpoints = self.endpoints
        names = [each.strip().upper() for each in self.settings.get("controller.listener.names", "").split(",")]
        return {name: endpoints[name] for name in names if name in endpoints}


class Membership(NamedTuple):
    members: dict[int, Member]
    votes: VoterStatus

    @property
    def serving(self) -> list[Member]:
        return [each for each in self.members.values() if each.is_serving]

    @property
    def hosts(self) -> dict[int, str | None]:
        """The host name of each broker's inter-broker listener, by broker id. None if it is unknown."""
        reported = {each.id: read_inter_broker_host(each.settings, each.address) for each in self.serving}
        return complete_hosts({each.id: each.address.host for each in self.members.values()}, reported)

    def update_addresses(self, key: ClusterKey, without: int | None = None) -> ClusterKey:
        """Returns a copy of the cluster key, updated with every node's current address.

        The node whose id is `without` is left out.
        """
        endpoints = self.votes.endpoints | {each.id: each.controller_endpoints for each in self.serving}
        controllers = [own[CONTROLLER] for node, own in endpoints.items() if node != without and CONTROLLER in own]
        return set_addresses(key, [each.address for each in self.members.values() if each.id != without], controllers)


def set_addresses(key: ClusterKey, of_brokers: Iterable[object], of_controllers: Iterable[object]) -> ClusterKey:
    """Returns a copy of the cluster key, with the given broker and controller addresses in place of the stored ones.

    The addresses are sorted, so that the same addresses always produce the same files.
    """
    return replace(
        key, brokers=tuple(sorted(set(map(str, of_brokers)))), controllers=tuple(sorted(set(map(str, of_controllers))))
    )


def connect_as_admin(installation: Installation) -> Client:
    installation.require_set_up()
    file = str(installation.admin_settings)
    return open_client(Target(config=file).bootstrap(), file, SETTINGS)


def connect_with_key(
    key: ClusterKey, addresses: Iterable[object], settings: Settings = SETTINGS, *, of_controllers: bool = False
) -> Client:
    """Returns an admin client that logs in with a new certificate from the cluster key's CA.

    The client needs none of the host's files, so a command can check the cluster before writing those files.
    """
    authority = key.authority
    store = authority.issue(ADMIN_USER)
    properties = {
        "security.protocol": "SSL",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.key": store,
        "ssl.keystore.certificate.chain": store,
        **build_trust(authority.pem),
    }
    bootstrap = parse_addresses(",".join(map(str, addresses)))
    return Client(bootstrap, with_sudo_user(settings_of(properties, settings)), of_controllers=of_controllers)


def is_node_at(key: ClusterKey, address: str) -> bool:
    """Whether a node responds at `address` with a certificate from the cluster key's CA."""
    with connect_with_key(key, [address], PROBE_SETTINGS) as client:
        try:
            client.connection(parse_addresses(address)[0])
        except ClientError:
            return False
    return True


def has_active_controller(key: ClusterKey, controllers: Collection[str]) -> bool:
    """Whether the controllers at these addresses have a quorum leader. Waits long enough for an election to finish."""
    if not controllers:
        return False
    client = connect_with_key(key, controllers, PROBE_SETTINGS, of_controllers=True)

    def attempt() -> None:
        try:
            describe_quorum(client, of_controllers=True)
        except RefusedError as error:  # Until it has loaded its metadata, a controller's refusals look permanent.
            raise UnreachableError(str(error)) from error

    with client, client.timeout(ELECTION_S):
        try:
            client.retry(attempt)
        except ClientError:
            return False
    return True


def read_membership(client: Client) -> Membership:
    registered = sorted(brokers(client), key=lambda each: each.broker_id)
    # A node that has just died stays unfenced for seconds, so only its fetches show that it runs.
    votes = observe_votes(client, [each.broker_id for each in registered])
    members = {}
    for each in registered:
        is_serving = not each.is_fenced and each.broker_id in votes.liveness.running
        settings = read_broker_settings(client, each.broker_id) if is_serving else {}
        members[each.broker_id] = Member(each.broker_id, Address(each.host, each.port), settings)
    return Membership(members, votes)


def check_members_reachable(cluster: Membership) -> None:
    for member in cluster.serving:
        for name, address in member.endpoints.items():
            if name in (CLIENTS, CONTROLLER):
                check_reachable(member.id, address)


def read_broker_settings(client: Client, broker: int, keys: Sequence[str] | None = None) -> dict[str, str]:
    resource = Resource(BROKER, str(broker))
    return {each.name: each.value or "" for each in describe_configs(client, [resource], keys=keys)[resource]}


def wait_until_each_can_stop(
    client: Client, nodes: Collection[int], allowances: Allowances, timeout_s: float = WAIT_S
) -> None:
    def find_obstacle() -> str | None:
        for node in nodes:
            if obstacles := observe_for_stop(client, {node}).obstacles(allowances):
                return f"node {node} cannot stop: {describe_obstacles(obstacles)[0]}"
        return None

    wait_until_clear(find_obstacle, timeout_s)
