"""The folder with an application's settings, in the form that each client library takes."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

from client.addresses import Address
from client.settings import REGISTRY_URL
from commands.connecting.connection import read_properties
from commands.setup.file_changes import FileChange, plan_content, plan_settings
from commands.setup.host_checks import check_writable
from commands.setup.installation import PRIVATE, Installation, make_folder, write_file
from commands.setup.members import Membership
from commands.setup.node_settings import CLIENTS, build_login, build_trust, load_config
from commands.setup.plan import Plan, SetupError
from credentials.errors import CredentialsError
from credentials.outgoing import read_file
from credentials.stores import trusted_certificates
from protocol.sasl.scram import SCRAM_SHA_512

LOGIN_FILE: Final = "login.properties"
"""It is written first, and says whose folder this is."""
CA_FILE: Final = "ca.pem"


class ClusterAccess(NamedTuple):
    cluster_id: str
    ca: str
    brokers: Sequence[Address]
    registry_urls: Sequence[str]


def describe_access(cluster: Membership, cluster_id: str, ca: str) -> ClusterAccess:
    registries = [
        f"https://{Address(each.address.host, port)}"
        for each in cluster.serving
        if (port := int(each.settings.get("gateway.registry.port") or -1)) > 0
    ]
    return ClusterAccess(cluster_id, ca, [each.endpoints[CLIENTS] for each in cluster.serving], registries)


def read_client_ca(installation: Installation) -> str:
    """Returns the CAs that clients must trust: the cluster's, and that of a certificate of the user's own."""
    properties = load_config(installation).listener_properties(CLIENTS)
    try:
        trusted = trusted_certificates(properties, lambda file: read_file(str(installation.folder / file)))
    except CredentialsError as error:
        raise SetupError(f"{installation.server_settings}: {error}") from None
    return "".join(dict.fromkeys(f"{each.strip()}\n" for each in (installation.ca.read_text(), *(trusted or ()))))


def build_client_settings(access: ClusterAccess, user: str, password: str, folder: Path) -> dict[str, dict[str, Any]]:
    """Returns the settings by file name. The CA is embedded where the library allows it, so that a file can move."""
    brokers = [str(each) for each in access.brokers]
    servers = ",".join(brokers)
    mechanism = SCRAM_SHA_512.name
    registry_url = ",".join(access.registry_urls)
    ca_file = str(folder / CA_FILE)
    java = {
        **build_login(user, password),
        **build_trust(access.ca),
        REGISTRY_URL: registry_url,
        "basic.auth.credentials.source": "USER_INFO",
        "basic.auth.user.info": f"{user}:{password}",
        **{f"schema.registry.{key}": value for key, value in build_trust(access.ca).items()},
    }
    librdkafka = {
        "bootstrap.servers": servers,
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": mechanism,
        "sasl.username": user,
        "sasl.password": password,
    }
    return {
        LOGIN_FILE: {"cluster.id": access.cluster_id, "username": user, "password": password},
        "java.properties": {"bootstrap.servers": servers, **java},
        "spring.properties": {
            "spring.kafka.bootstrap-servers": servers,
            **{f"spring.kafka.properties.{key}": value for key, value in java.items()},
        },
        "librdkafka.properties": {**librdkafka, "ssl.ca.location": ca_file},
        "confluent-kafka.json": {**librdkafka, "ssl.ca.pem": access.ca},
        "python.json": {
            "bootstrap_servers": brokers,
            "security_protocol": "SASL_SSL",
            "sasl_mechanism": mechanism,
            "sasl_plain_username": user,
            "sasl_plain_password": password,
        },
        "kafkajs.json": {
            "brokers": brokers,
            "ssl": {"ca": access.ca},
            "sasl": {"mechanism": mechanism.lower(), "username": user, "password": password},
        },
        "go.json": {"brokers": brokers, "username": user, "password": password, "ca": access.ca},
        "schema-registry.json": {
            "url": registry_url,
            "basic.auth.user.info": f"{user}:{password}",
            "ssl.ca.location": ca_file,
        },
    }


def read_password(folder: Path, access: ClusterAccess, user: str) -> str | None:
    """Returns the password of an earlier run. Raises SetupError if the folder holds anything else."""
    check_writable(folder)
    if not (folder / LOGIN_FILE).exists():
        if folder.exists() and any(each.name != f".{LOGIN_FILE}.tmp" for each in folder.iterdir()):
            raise SetupError(f"{folder} has other files: name a new folder with --output")
        return None
    login = read_properties(str(folder / LOGIN_FILE))
    if (login.get("cluster.id"), login.get("username")) != (access.cluster_id, user):
        raise SetupError(f"{folder} has the settings of another user or cluster: name a new folder with --output")
    return login.get("password") or None


def plan_client_files(plan: Plan, folder: Path, access: ClusterAccess, user: str, password: str) -> None:
    changes = []
    for name, settings in build_client_settings(access, user, password, folder).items():
        changes += plan_settings(folder / name, {}, settings, PRIVATE)
    changes += plan_content(folder / CA_FILE, access.ca, PRIVATE)
    if not (folder / ".gitignore").exists():
        changes += plan_content(folder / ".gitignore", "*\n", PRIVATE)
    if changes:
        details = [line for each in changes for line in each.description]
        plan.add(f"Write the settings in {folder}", lambda: _write(folder, changes), details)


def _write(folder: Path, changes: Sequence[FileChange]) -> None:
    is_root = os.geteuid() == 0
    for each in reversed([each for each in (folder, *folder.parents) if not each.exists()]):
        make_folder(each, 0o700)
        if is_root:  # The person behind sudo has to copy the files to the application.
            os.chown(each, int(os.environ.get("SUDO_UID", 0)), int(os.environ.get("SUDO_GID", 0)))
    for change in changes:
        exists = change.file.exists()
        old = (change.file if exists else folder).stat()
        mode = old.st_mode & 0o777 if exists else change.mode
        write_file(change.file, change.content, mode, (old.st_uid, old.st_gid) if is_root else None)
