"""Detects a --command-config file that is in the wrong format. Does no I/O.

`barnabas client` writes connection settings in several formats, such as environment variables. Some of these files
parse as properties, but lack the keys of a Java client. With such a file, a command would have no address or no login.
It would then connect to another cluster, or fail with an obscure error.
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
"""The kinds of file that a user may pass by mistake instead of a Java client's properties.

Each entry maps a description for the error message to the keys that such a file typically contains. A file is
recognized by these keys, because users rename and edit the files.
"""
_JAVA_KEYS: Final = {"bootstrap.servers", "security.protocol", "schema.registry.url", "process.roles"}


def check_java_format(file: str, keys: Set[str]) -> None:
    """Raises ClientError if `keys` show that the file is in another format than a Java client's properties.

    A file is always accepted if it contains a Java client's connection settings, whatever else it contains.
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
