"""A node with logins and ACLs. Tests set it up through its open listener, and users connect to the SASL one."""

from __future__ import annotations

from typing import Final

from client.settings import Settings
from credentials.outgoing import Outgoing
from credentials.sasl_login import NoLogin
from tests.support.secured_cluster import AUTHORIZER

PLAIN_USER, PLAIN_PASSWORD = "plain", "a plain password"
WITHOUT_CREDENTIALS: Final = Settings(security=Outgoing("SASL_PLAINTEXT", login=NoLogin("users have their own")))
_MODULES: Final = "org.apache.kafka.common.security"


def secured(open_port: int, users_port: int, controller_port: int = 0) -> dict[str, str]:
    """Returns properties that Barnabas and Apache Kafka both take."""
    listeners = f"PLAINTEXT://127.0.0.1:{open_port},USERS://127.0.0.1:{users_port}"
    return {
        "listeners": f"{listeners},CONTROLLER://127.0.0.1:{controller_port}",
        "advertised.listeners": listeners,
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "listener.name.users.sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
        "listener.name.users.plain.sasl.jaas.config": (
            f'{_MODULES}.plain.PlainLoginModule required user_{PLAIN_USER}="{PLAIN_PASSWORD}";'
        ),
        "listener.name.users.scram-sha-256.sasl.jaas.config": f"{_MODULES}.scram.ScramLoginModule required;",
        "listener.name.users.scram-sha-512.sasl.jaas.config": f"{_MODULES}.scram.ScramLoginModule required;",
        "listener.name.users.oauthbearer.sasl.jaas.config": (
            f'{_MODULES}.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="node";'
        ),
        "connection.failed.authentication.delay.ms": "0",
        "authorizer.class.name": AUTHORIZER,
        "super.users": "User:ANONYMOUS;User:admin",
    }
