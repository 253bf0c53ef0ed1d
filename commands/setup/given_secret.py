"""Finds a backup secret that the user has supplied, for example in an environment variable or a settings file.

The secret normally comes from the cluster key file (`cluster_key.py`), which this module does not search. A command
must never ignore a secret that the user has supplied: if it cannot use the secret, it must fail.
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from commands.setup.cluster_key import SECRET_VARIABLES, ClusterKey
from commands.setup.file_changes import read_settings
from commands.setup.installation import Installation
from commands.setup.plan import SetupError
from config.backup_secret import SECRET_KEY, SECRET_VARIABLE, parse_secret
from config.definition import ConfigError


class GivenSecret(NamedTuple):
    text: str
    source: str

    def __repr__(self) -> str:
        return f"GivenSecret({self.source})"


def find_given_secret(
    installation: Installation, options: argparse.Namespace, key: ClusterKey, known: Sequence[ClusterKey]
) -> GivenSecret | None:
    """Returns the backup secret from the environment or a settings file. Returns None if no secret is given.

    `known` lists all cluster keys on this host, and `key` is the current one. Raises SetupError for an invalid secret,
    or if two different secrets are given.
    """
    found = list(_find_in(os.environ, "the environment"))
    if options.given_settings:
        found += _find_in(options.given_settings.values, options.given_settings.file)
    if options.credentials:
        found += _find_in(options.credentials, options.backup_credentials)
    # The commands write this variable themselves. A key's secret replaces an edit of it, which the plan shows.
    variables = dict(read_settings(installation.node_variables))
    is_generated = variables.get(SECRET_VARIABLE) in {each.backup_secret for each in known}
    if is_generated or key.backup_secret is not None:
        variables.pop(SECRET_VARIABLE, None)
    found += _find_in(variables, installation.node_variables)
    found += _find_in(read_settings(installation.server_settings), installation.server_settings)
    if len({each.text for each in found}) > 1:
        raise SetupError(f"these secrets differ, so keep only one: {', '.join(each.source for each in found)}")
    return next(iter(found), None)


def _find_in(values: Mapping[str, str], place: object) -> Iterator[GivenSecret]:
    for name in (SECRET_KEY, *SECRET_VARIABLES):
        # In `--settings`, an empty secret means "do without it". An empty variable is usually a script's mistake.
        if name in values and (values[name] or name != SECRET_KEY):
            try:
                yield GivenSecret(parse_secret(values[name]).value.hex(), f"{name} in {place}")
            except ConfigError as error:
                raise SetupError(f"{name} in {place} {error}") from None


def check_used(given: GivenSecret | None, key: ClusterKey) -> None:
    if given is not None and given.text != key.backup_secret:
        result = "NOT be encrypted" if key.backup_secret is None else "have another secret"
        raise SetupError(
            f"{given.source} is set, but this cluster's backup would {result}: its secret must be in the cluster key. "
            "Remove that setting, or use it by giving `barnabas init` an empty --backup URL and --encrypt-backup"
        )
