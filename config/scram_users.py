"""The setting that lists the SCRAM users with which a new cluster begins.

The command `format --add-scram` creates such users too. But a node that formats its directories automatically never
runs that command, and so needs a setting.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final

from config.definition import ConfigError
from config.node_config import NodeConfig

SCRAM_USERS_KEY: Final = "barnabas.initial.scram.users"


def format_scram_users(passwords: Mapping[str, str]) -> str:
    return json.dumps(dict(passwords))


def initial_scram_users(config: NodeConfig) -> dict[str, str]:
    """Returns the passwords in `barnabas.initial.scram.users`, by user name.

    Raises ConfigError if that setting is invalid. The error message never contains the setting's value.
    """
    try:
        users = json.loads(config.barnabas_initial_scram_users or "{}")
    except ValueError:
        users = None
    if not isinstance(users, dict) or not all(name and text and isinstance(text, str) for name, text in users.items()):
        raise ConfigError(
            f"{SCRAM_USERS_KEY}{config.describe_source(SCRAM_USERS_KEY)}: must be a JSON object of names and "
            'passwords, such as {"alice": "secret"}'
        )
    return users
