"""`barnabas secrets-for-compose DIRECTORY USER...`: writes certificates, passwords and client settings for Compose.

Existing passwords are kept. All settings are written again, because the ports may have changed. ops/compose/secrets.sh
describes the environment variables.
"""

from __future__ import annotations

import json
import os
import re
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

from client.addresses import Address, parse_addresses
from client.errors import ClientError
from client.settings import REGISTRY_URL
from commands.connecting.connection import read_properties
from commands.setup.client_files import CA_FILE, VERSION
from commands.setup.client_settings import ClusterAccess, build_client_files
from commands.setup.compose.stores import write_stores
from commands.setup.environment_file import set_variables
from commands.setup.installation import PRIVATE, PUBLIC, make_folder, write_file
from commands.setup.node_settings import REGISTRY_USER, build_login, build_stores
from commands.setup.plan import SetupError
from commands.setup.users import generate_password
from common.escaping import escape
from common.exits import FAILED, OK
from common.paths import exists
from config.property_writer import set_properties

_NODES: Final = ("node1", "node2", "node3")
_ADMIN: Final = "admin"
_ADMIN_SERVERS: Final = ",".join(f"{node}:19092" for node in _NODES)
_CONTAINER_SERVERS: Final = [Address(node, 29092) for node in _NODES]
_REGISTRIES: Final = [f"https://{node}:8081" for node in _NODES]
_CLIENTS: Final = "clients"


class _ClientFolder(NamedTuple):
    path: Path
    client_path: Path
    """The path at which the application will find this folder, after the user has copied or mounted it as the manual
    describes.

    Some client libraries need the path of the CA file in their settings. That path is built from this one.
    """
    access: ClusterAccess
    file_mode: int = PRIVATE
    folder_mode: int = 0o700


def main(arguments: Sequence[str]) -> int:
    try:
        if not arguments:
            raise SetupError("secrets-for-compose needs a folder, and then the names of the users")
        _write_secrets(Path(arguments[0]), arguments[1:])
    except (ClientError, OSError) as error:
        print(f"barnabas: {escape(str(error))}", file=sys.stderr)
        return FAILED
    return OK


def _write_secrets(secrets: Path, users: Sequence[str]) -> None:
    key_file = Path(os.environ.get("AUTHORITY") or secrets, "ca.key")
    write_stores(secrets, key_file, {node: [node, "localhost"] for node in _NODES} | {_ADMIN: []})
    _write_cluster_settings(secrets)
    folders = _list_client_folders(secrets)
    for user in users:
        saved = secrets / _CLIENTS / f"{user}.properties"
        password = _read_password(saved) if exists(saved) else generate_password()
        for folder in folders:
            _write_client(folder, user, password)
        _write_text(secrets / f"{user}.password", f"{password}\n")


def _write_cluster_settings(secrets: Path) -> None:
    password_file = secrets / f"{REGISTRY_USER}.password"
    password = password_file.read_text().rstrip("\n") if exists(password_file) else ""
    password = password or generate_password()
    _write_text(password_file, f"{password}\n")
    login = {f"kafkastore.{key}": value for key, value in build_login(REGISTRY_USER, password).items()}
    for node in _NODES:
        stores = build_stores(secrets / CA_FILE, secrets / f"{node}.pem")
        _write_settings(secrets / f"{node}-registry.properties", {"host.name": node, **login, **stores})
    admin = {
        "bootstrap.servers": _ADMIN_SERVERS,
        "security.protocol": "SSL",
        **build_stores(secrets / CA_FILE, secrets / f"{_ADMIN}.pem"),
        REGISTRY_URL: ",".join(_REGISTRIES),
        # The registry accepts only passwords, and the administrator has none.
        "basic.auth.user.info": f"{REGISTRY_USER}:{password}",
    }
    _write_settings(secrets / f"{_ADMIN}.properties", admin)


def _list_client_folders(secrets: Path) -> list[_ClientFolder]:
    on_host = ClusterAccess(
        cluster_id="",  # No library's settings have it.
        ca=(secrets / CA_FILE).read_text(),
        brokers=parse_addresses(os.environ.get("HOST_SERVERS") or "localhost:9092"),
        registry_urls=[os.environ.get("HOST_REGISTRY") or "https://localhost:8481"],
    )
    folders = [_ClientFolder(secrets / _CLIENTS, Path(_CLIENTS), on_host)]
    if volume := os.environ.get("CONTAINER_CLIENTS"):
        in_containers = on_host._replace(brokers=_CONTAINER_SERVERS, registry_urls=_REGISTRIES)
        # An application's container may run as any user. Only containers that mount the volume can read it.
        folders.append(_ClientFolder(Path(volume), Path("/run/kafka"), in_containers, PUBLIC, 0o755))
    return folders


def _read_password(file: Path) -> str:
    found = re.search(r' password="(.+)";\s*$', read_properties(str(file)).get("sasl.jaas.config", ""))
    if found is None:
        raise SetupError(f'{file} has no line that ends with password="...";')
    return found[1]


def _write_client(folder: _ClientFolder, user: str, password: str) -> None:
    """Writes a user's client settings in two layouts.

    One layout is a subfolder with the files that `barnabas client` writes. The other layout has single files, such as
    USER.properties, which stores the password.
    """
    ca_file = folder.client_path / user / CA_FILE
    first = build_client_files(folder.access, user, password, ca_file, version=1)
    inherited_login = {"basic.auth.credentials.source": "SASL_INHERIT", "basic.auth.user.info": None}
    files = {
        f"{user}.properties": {**first["java.properties"].connection, **inherited_login},
        f"{user}.librdkafka.json": first["confluent-kafka.json"].connection,
    }
    for name, content in build_client_files(folder.access, user, password, ca_file, VERSION).items():
        files[f"{user}/{name}"] = {**content.connection, **content.defaults}
    for each in (folder.path, folder.path / user):
        make_folder(each, folder.folder_mode)
        _write_text(each / CA_FILE, folder.access.ca, folder.file_mode)
    for name, settings in files.items():
        _write_settings(folder.path / name, settings, folder.file_mode)
    _write_text(folder.path / f"{user}.password", f"{password}\n", folder.file_mode)
    _write_text(folder.path / user / ".gitignore", "*\n", folder.file_mode)


def _write_settings(file: Path, settings: Mapping[str, Any], mode: int = PRIVATE) -> None:
    if file.suffix == ".json":
        text = json.dumps(settings, indent=2) + "\n"
    elif file.suffix == ".env":
        text = set_variables("", settings)
    else:
        text = set_properties("", settings)
    _write_text(file, text, mode)


def _write_text(file: Path, text: str, mode: int = PRIVATE) -> None:
    if not exists(file) or file.read_bytes() != text.encode():
        write_file(file, text.encode(), mode)
