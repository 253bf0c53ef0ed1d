"""Users with SCRAM passwords. Counterpart: `Admin.alterUserScramCredentials`, `Admin.describeUserScramCredentials`."""

from __future__ import annotations

import secrets
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from client.client import CONTROLLER, Client
from client.errors import ClientError, check
from protocol.errors import ErrorCode
from protocol.sasl.scram import MECHANISMS_BY_TYPE, ScramMechanism, salted_password

SALT_BYTES: Final = 24


class NewPassword(NamedTuple):
    password: str
    iterations: int

    def __repr__(self) -> str:
        return f"NewPassword(iterations={self.iterations})"


def alter_passwords(
    client: Client, user: str, passwords: Mapping[ScramMechanism, NewPassword], removed: Iterable[ScramMechanism] = ()
) -> None:
    """Sets a user's SCRAM `passwords`, and removes the user's passwords for the mechanisms in `removed`.

    Only salted hashes are sent, so the server cannot easily tell that a password is empty. An empty password is
    therefore rejected here, as in Kafka's admin client.
    """
    if not all(new.password for new in passwords.values()):
        raise ClientError("The password is empty. Nothing was changed.")
    from protocol.messages.alter_user_scram_credentials import (
        AlterUserScramCredentialsRequest,
        AlterUserScramCredentialsResponse,
    )

    upsertions = []
    for mechanism, new in passwords.items():
        salt = secrets.token_bytes(SALT_BYTES)
        upsertions.append(
            AlterUserScramCredentialsRequest.ScramCredentialUpsertion(
                name=user,
                mechanism=mechanism.type,
                iterations=new.iterations,
                salt=salt,
                salted_password=salted_password(mechanism, new.password, salt, new.iterations),
            )
        )
    deletions = [
        AlterUserScramCredentialsRequest.ScramCredentialDeletion(name=user, mechanism=mechanism.type)
        for mechanism in removed
    ]
    request = AlterUserScramCredentialsRequest(deletions=deletions, upsertions=upsertions)

    def attempt() -> None:
        for result in client.ask(request, AlterUserScramCredentialsResponse, CONTROLLER).results:
            check(result.error_code, result.error_message, "alter")

    client.retry(attempt)


def describe_passwords(client: Client, users: Iterable[str] = ()) -> dict[str, dict[str, int]]:
    """Returns the SCRAM iteration counts of `users`, by user and then by mechanism. If `users` is empty, all users are
    included.
    """
    from protocol.messages.describe_user_scram_credentials import (
        DescribeUserScramCredentialsRequest,
        DescribeUserScramCredentialsResponse,
    )

    wanted = [DescribeUserScramCredentialsRequest.UserName(name=user) for user in users]
    # Null also means all, but Apache Kafka then closes an unauthorized user's connection instead of returning an error.
    request = DescribeUserScramCredentialsRequest(users=wanted)

    def attempt() -> dict[str, dict[str, int]]:
        response = client.ask(request, DescribeUserScramCredentialsResponse)
        check(response.error_code, response.error_message, "describe")
        found: dict[str, dict[str, int]] = {}
        for result in response.results:
            if result.error_code != ErrorCode.RESOURCE_NOT_FOUND:
                check(result.error_code, result.error_message, "describe")
                found[result.user] = {
                    MECHANISMS_BY_TYPE[each.mechanism].name: each.iterations for each in result.credential_infos
                }
        return found

    return client.retry(attempt)
