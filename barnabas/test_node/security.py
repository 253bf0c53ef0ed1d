"""Gives a test node the security of a cluster from `barnabas init`, and its clients that of `barnabas client`.

The listener for clients has TLS, passwords and ACLs. The internal listener stays open, for the test API and the other
nodes. Each node derives the same CA and the same passwords from one secret, so they also survive restarts and resets.
"""

from __future__ import annotations

import hmac
from argparse import ArgumentTypeError
from pathlib import Path
from typing import Final

from cryptography.hazmat.primitives.asymmetric import ec

from admin.acl_rules import build_acls
from barnabas.test_node.errors import InvalidRequestError
from barnabas.testing.messages import CreateClient
from client.acls import create_all_acls
from client.addresses import Address, parse_addresses
from client.client import Client
from client.errors import ClientError
from client.users import describe_passwords
from commands.setup import users
from commands.setup.arguments import parse_client_name
from commands.setup.certificates import build_authority
from commands.setup.client_acls import RequestedAccess, choose_rules
from commands.setup.client_files import plan_client_files
from commands.setup.client_settings import ClusterAccess
from commands.setup.node_settings import CLIENT_SECURITY, CLIENTS, NODE_NAME, build_stores
from commands.setup.plan import Plan, SetupError

HOST: Final = "127.0.0.1"


class Security:
    def __init__(self, secret: str, directory: Path) -> None:
        self._secret = secret
        self._directory = directory
        self._authority = build_authority("Barnabas test CA", ec.derive_private_key(int(secret, 16), ec.SECP256R1()))

    def prepare_node(self) -> dict[str, str]:
        """Writes the node's certificates, and returns the node's settings."""
        ca, key_store = self._directory / "ca.pem", self._directory / "node.pem"
        ca.write_text(self._authority.pem)
        key_store.write_text(self._authority.issue(NODE_NAME, HOST))
        return {
            **CLIENT_SECURITY,
            **{f"listener.name.{CLIENTS.lower()}.{key}": value for key, value in build_stores(ca, key_store).items()},
            "super.users": "User:ANONYMOUS",  # Only the internal listeners admit clients without a login.
        }

    def create_client(self, request: CreateClient, internal_port: int, cluster_id: str) -> str:
        """Creates an application's user, ACLs and settings. Returns the folder of the settings. This call blocks."""
        password = hmac.new(self._secret.encode(), request.name.encode(), "sha256").hexdigest()
        requested = RequestedAccess(all_topics=request.all_topics, monitors=request.monitor)
        access = ClusterAccess(cluster_id, self._authority.pem, parse_addresses(request.bootstrap_servers), [])
        try:
            name = parse_client_name(request.name)
            folder = self._directory / "clients" / name
            with Client([Address(HOST, internal_port)]) as client:
                # The ACLs come first, so that a node that accepts the password has them too.
                create_all_acls(client, build_acls(choose_rules(name, set(), requested, is_new=True), name))
                if not describe_passwords(client, [name]).get(name):  # A new password would close its connections.
                    users.set_password(client, name, password)
            users.wait_for_login(parse_addresses(request.reachable_servers), access.ca, name, password)
            plan = Plan()
            plan_client_files(plan, folder, access, name, password)
        except (ArgumentTypeError, ClientError, SetupError) as error:
            raise InvalidRequestError(f"the client {request.name} cannot be created: {error}") from None
        for step in plan.steps:
            step.run()
        return str(folder)
