"""Derives client properties from a node's server.properties, to connect and authenticate as that node.

A client needs `security.protocol`, but server.properties has only a protocol per listener. So this module first finds
the listener to which the client will connect. It then takes that listener's protocol from
`listener.security.protocol.map`, and uses the listener's keys, certificates and JAAS configuration.
"""

from __future__ import annotations

import os
from collections.abc import Collection
from pathlib import Path
from typing import Final, NamedTuple

from client.addresses import Address
from client.errors import ClientError
from common.host_name import own_host_name
from common.process_layout import find_own_folder
from config.definition import ConfigError
from config.java_options import java_options
from config.listeners import Endpoint
from config.node_config import NodeConfig
from config.properties import load_node_config
from credentials.errors import CredentialsError
from credentials.jaas import MODULE_OF_MECHANISM, LoginModule, as_property
from credentials.outgoing import OVER_SASL, read_file
from credentials.sasl_properties import JAAS, SaslProperties
from protocol.errors import DecodeError
from protocol.ids import Uuid
from storage.files import DiskFiles
from storage.identity import read_meta_properties

_OF_BROKERS: Final = "sasl.mechanism.inter.broker.protocol"
_OF_CONTROLLERS: Final = "sasl.mechanism.controller.protocol"
_OF_SECURITY: Final = ("ssl.", "sasl.")
_WITHOUT_NAME: Final = ("GSSAPI", "OAUTHBEARER")


class VoterKey(NamedTuple):
    """Identifies a voter: a controller id and a directory id."""

    id: int
    directory_id: Uuid


class Controller(NamedTuple):
    id: int
    directory_id: Uuid
    endpoints: dict[str, Address]
    """The controller's endpoints, by listener name."""

    @property
    def seat(self) -> VoterKey:
        return VoterKey(self.id, self.directory_id)


class NodeFile:
    def __init__(self, file: str, config: NodeConfig | None = None) -> None:
        """Loads a node's server.properties. If the caller has already parsed the file, it can pass the result as
        `config`.

        Raises ClientError if the file is invalid.
        """
        self._file = file
        try:
            self._config: NodeConfig = config or load_node_config(Path(file), is_for_serving=False).config
        except ConfigError as error:
            raise ClientError(f"{file}: {error}") from error

    def controllers(self) -> str:
        """Returns the quorum's addresses in the format of `bootstrap.servers`."""
        found = self._config.controller_quorum_bootstrap_servers or self._config.controller_quorum_voters
        return ",".join(str(Address(each.host, each.port)) for each in found)

    def brokers(self) -> str:
        """Returns the address of the inter-broker listener. Raises ClientError if the node is not a broker."""
        name = self._config.inter_broker_listener_name
        for endpoint in self._config.advertised_listeners if self._config.is_broker else ():
            if endpoint.listener_name == name:
                return str(Address(endpoint.host or "localhost", endpoint.port))
        raise ClientError(f"{self._file} is the file of a node that is not a broker: name a broker with -b HOST:PORT")

    def client_properties(self, servers: Collection[Address], *, of_controllers: bool) -> dict[str, str]:
        """Returns the properties of a client that authenticates as this node.

        Raises ClientError if the node's server.properties lacks what such a client needs, for example a password.
        """
        config = self._config
        name = self._listener(servers, of_controllers=of_controllers)
        protocol = config.listener_security_protocol_map.get(name, "PLAINTEXT")
        own = config.listener_properties(name)
        properties = {key: text for key, text in own.items() if key.startswith(_OF_SECURITY)}
        if protocol in OVER_SASL:
            sasl = SaslProperties({**java_options(os.environ), **own}, read_file, name)
            mechanism, module = self._login(sasl, name, of_controllers=of_controllers)
            prefix = f"{mechanism.lower()}."
            properties |= {key.removeprefix(prefix): text for key, text in own.items() if key.startswith(prefix)}
            properties |= {"sasl.mechanism": mechanism, JAAS: as_property(module)}
        return {**properties, "security.protocol": protocol}

    def _listener(self, servers: Collection[Address], *, of_controllers: bool) -> str:
        """Returns the name of the listener that the addresses in `servers` belong to.

        It assumes that the other nodes are configured like this one.
        """
        config = self._config
        is_alone = not config.is_broker and "inter.broker.listener.name" not in config.original
        if of_controllers or is_alone:
            return config.controller_listener_names[0]
        ports = {server.port for server in servers}
        endpoints: list[Endpoint] = [*config.advertised_listeners, *config.broker_listeners]
        usual = config.inter_broker_listener_name
        fitting = [each.listener_name for each in endpoints if each.port in ports]
        return usual if usual in fitting or not fitting else fitting[0]

    def _login(self, sasl: SaslProperties, listener: str, *, of_controllers: bool) -> tuple[str, LoginModule]:
        """Returns the SASL mechanism and the login module with which this node authenticates at a listener."""
        between_nodes = str(self._config.value(_OF_CONTROLLERS if of_controllers else _OF_BROKERS))
        enabled = [each for each in sasl.listed("sasl.enabled.mechanisms", "GSSAPI") if each in MODULE_OF_MECHANISM]
        for mechanism in sorted(enabled, key=lambda each: each != between_nodes):
            try:
                module = sasl.find_module(mechanism)
            except CredentialsError as error:
                raise ClientError(f"{self._file}: {error}") from error
            if module is not None and (mechanism in _WITHOUT_NAME or module.options.get("username")):
                return mechanism, module
        raise ClientError(
            f"{self._file} has no name and password for listener {listener}: name the address of the listener by which "
            f"brokers talk to each other ({self._config.inter_broker_listener_name}), or the file of a client"
        )

    def controller(self) -> Controller:
        """Returns this controller's node id, directory id and endpoints.

        Raises ClientError if the node is not a controller, or its storage is not formatted.
        """
        config = self._config
        if not config.is_controller:
            raise ClientError(f"{self._file} is of a node that is not a controller: process.roles does not name it")
        directory = find_own_folder(config.metadata_log_dir, config.node_id)
        try:
            found = read_meta_properties(DiskFiles(), directory)
        except (OSError, DecodeError) as error:
            raise ClientError(f"{directory}/meta.properties cannot be read: {error}") from error
        if found is None or found.directory_id is None:
            raise ClientError(
                f"{directory} is not formatted on this host: run this where the controller is, after "
                f"`barnabas format -t CLUSTER_ID -c {self._file} --no-initial-controllers`"
            )
        endpoints = {
            each.listener_name: Address(each.host or own_host_name(), each.port)
            for each in config.advertised_controller_listeners
        }
        return Controller(config.node_id, found.directory_id, endpoints)
