"""Detects files from `barnabas client` that parse as properties, but are not a Java client's configuration. Pure.

Such a file would set no address or no login, and the command would connect to another cluster or fail obscurely.
"""

from __future__ import annotations

import os
from collections.abc import Set
from typing import Final

from client.errors import ClientError

JAVA_FILE: Final = "java.properties"
_FORMATS: Final = {
    "environment variables": {"KAFKA_BOOTSTRAP_SERVERS", "KAFKA_SASL_USERNAME", "KAFKA_SSL_CA_BASE64"},
    "Spring Boot's settings": {"spring.kafka.bootstrap-servers", "spring.kafka.properties.sasl.jaas.config"},
    "only a user's name and password": {"cluster.id", "username", "password"},
    "only a certificate": {"-----BEGIN", "-----END"},
}
"""The typical keys of each non-Java file format. Keys identify a format, because users rename and edit the files."""
_JAVA_KEYS: Final = {"bootstrap.servers", "security.protocol", "schema.registry.url", "process.roles"}


def check_java_format(file: str, keys: Set[str]) -> None:
    """Raises ClientError if `keys` show that the file is in another format than a Java client's properties.

    A file passes if the user has added a Java client's connection settings to it.
    """
    if not keys.isdisjoint(_JAVA_KEYS):
        return
    for contents, typical_keys in _FORMATS.items():
        if typical_keys <= keys:
            right = os.path.join(os.path.dirname(file), JAVA_FILE)
            raise ClientError(
                f"{file} has {contents}, and commands need the properties of a Java client: use "
                + (right if os.path.exists(right) else f"{JAVA_FILE} from the folder of `barnabas client`")
            )
