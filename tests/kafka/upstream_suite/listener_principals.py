"""A node that names its clients by their listener, for the tests of Kafka that bring this rule as a Java class."""

from __future__ import annotations

import sys
from typing import Any, Final
from unittest.mock import patch

from barnabas.__main__ import main
from broker.network.server.connection import Connection

JAVA_CLASS: Final = "kafka.api.AbstractAuthorizerIntegrationTest$PrincipalBuilder"
PRINCIPALS: Final = {"BROKER": "User:broker", "CONTROLLER": "User:broker", "CLIENT": "User:client"}

_initialize: Final = Connection.__init__


def _initialize_named(connection: Connection, *arguments: Any) -> None:
    _initialize(connection, *arguments)
    connection.principal = PRINCIPALS[connection.listener_name]


if __name__ == "__main__":
    with patch.object(Connection, "__init__", _initialize_named):
        sys.exit(main())
