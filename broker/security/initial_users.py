"""The SCRAM users in the setting `barnabas.initial.scram.users`.

For a new cluster, this module builds the users' metadata records. For an existing cluster, it checks that the passwords
in the setting match those in the cluster.
"""

from __future__ import annotations

import hmac
import logging
from collections.abc import Iterator, Mapping

from broker.environment.environment import Random
from broker.metadata.image import MetadataImage
from broker.security.scram_arguments import build_credential_record
from config.node_config import NodeConfig
from config.scram_users import SCRAM_USERS_KEY, initial_scram_users
from protocol.metadata.security import UserScramCredentialRecord
from protocol.sasl.scram import MECHANISMS, MIN_ITERATIONS, as_text, keys_of, salted_password

logger = logging.getLogger(__name__)


def credential_records(passwords: Mapping[str, str], random: Random) -> Iterator[UserScramCredentialRecord]:
    """Yields a SCRAM credential record for each user and each SCRAM mechanism.

    Records are written for all mechanisms, because each listener's settings decide which mechanisms clients can use.
    """
    for name, password in passwords.items():
        for mechanism in MECHANISMS.values():
            salt = as_text(random.uuid()).encode()
            salted = salted_password(mechanism, password, salt, MIN_ITERATIONS)
            yield build_credential_record(name, mechanism, salt, salted, MIN_ITERATIONS)


def warn_of_other_passwords(config: NodeConfig, image: MetadataImage) -> None:
    """Warns if the cluster's SCRAM passwords differ from those in the setting `barnabas.initial.scram.users`.

    The setting applies only when a cluster is created. An operator who edits a password there later changes nothing,
    but without this warning would believe that the old password is revoked.

    This function hashes each password, so call it off the event loop.
    """
    users = initial_scram_users(config)
    count = sum(not _has_password(image, name, password) for name, password in users.items())
    if count:
        logger.warning(
            "%s%s applies only to a new cluster, and %d of its users have another SCRAM password in this one, or none. "
            "A changed KAFKA_CLIENT_PASSWORDS does not revoke the old password: use `barnabas user`",
            SCRAM_USERS_KEY,
            config.describe_source(SCRAM_USERS_KEY),
            count,
        )


def _has_password(image: MetadataImage, name: str, password: str) -> bool:
    matches = []
    for mechanism in MECHANISMS.values():
        credential = image.scram.credentials.get((mechanism.type, name))
        if credential is not None:
            keys = keys_of(mechanism, salted_password(mechanism, password, credential.salt, credential.iterations))
            matches.append(hmac.compare_digest(keys.stored_key, credential.stored_key))
    return bool(matches) and all(matches)
