"""A cluster with all security on: SCRAM over TLS for clients, certificates for nodes, ACLs and quotas.

Its nodes are those of `cluster.py`: `port` is where clients connect.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.support.certificate_files import NAME_RULE, CertificateFolder
from tests.support.cluster import COMBINED, Cluster
from tests.support.ports import free_ports

AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
ADMIN, PASSWORD = "admin", "the-admin's-password"
MECHANISM = "SCRAM-SHA-512"

Settings = dict[str, str]
"""librdkafka's."""


def node_name(node_id: int) -> str:
    return f"node{node_id}"


class SecuredCluster(Cluster):
    def __init__(
        self, directory: Path, roles: Sequence[str] = (COMBINED,) * 3, properties: Mapping[str, str] | None = None
    ) -> None:
        settings = {**self.common(range(1, len(roles) + 1)), **(properties or {})}
        super().__init__(directory, roles, settings, users=[f"{MECHANISM}=[name={ADMIN},password={PASSWORD}]"])
        self.authority = CertificateFolder(directory / "certificates")
        self.properties["ssl.truststore.location"] = str(self.authority.file)
        for node in self.nodes.values():
            keystore = self.authority.issue(node_name(node.id))
            (brokers,) = free_ports(1)
            listeners = {"CLIENTS": node.bootstrap, "BROKERS": f"{node.host}:{brokers}"} if node.is_broker else {}
            opened = listeners | ({"CONTROLLER": node.controller_address} if node.is_controller else {})
            node.extra |= {
                "listeners": ",".join(f"{name}://{address}" for name, address in opened.items()),
                "ssl.keystore.location": str(keystore),
            }

    @staticmethod
    def common(ids: Sequence[int]) -> dict[str, str]:
        return {
            "listener.security.protocol.map": "CLIENTS:SASL_SSL,BROKERS:SSL,CONTROLLER:SSL",
            "inter.broker.listener.name": "BROKERS",
            "ssl.keystore.type": "PEM",
            "ssl.truststore.type": "PEM",
            "listener.name.brokers.ssl.client.auth": "required",
            "listener.name.controller.ssl.client.auth": "required",
            "ssl.principal.mapping.rules": NAME_RULE,
            "sasl.enabled.mechanisms": MECHANISM,
            "authorizer.class.name": AUTHORIZER,
            "super.users": ";".join(f"User:{name}" for name in (ADMIN, *map(node_name, ids))),
        }

    def client(self, user: str = ADMIN, password: str = PASSWORD) -> Settings:
        return scram_client(self.authority, user, password)


def scram_client(authority: CertificateFolder, user: str, password: str) -> Settings:
    return {
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(authority.file),
        "sasl.mechanism": MECHANISM,
        "sasl.username": user,
        "sasl.password": password,
    }
