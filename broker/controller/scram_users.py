"""Turns AlterUserScramCredentials requests into metadata records.

The client sends the salted password; the controller stores only the derived keys that verify a login. A request may
alter each user only once, and gets a separate result for each user. Counterpart: ScramControlManager (KIP-554,
KIP-631).
"""

from __future__ import annotations

from typing import Final

from broker.controller.delegation_tokens import revoke_tokens
from broker.controller.event_queue import Steps
from broker.controller.view import MAX_RECORDS_PER_BATCH, ControllerResult, ControllerView, check_record_count
from broker.metadata.image_records import VersionedRecord
from protocol.errors import ApiError, ErrorCode
from protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
)
from protocol.metadata.security import RemoveUserScramCredentialRecord, UserScramCredentialRecord
from protocol.sasl.scram import MAX_ITERATIONS, MECHANISMS_BY_TYPE, MIN_ITERATIONS, keys_of

Deletion = AlterUserScramCredentialsRequest.ScramCredentialDeletion
Result = AlterUserScramCredentialsResponse.AlterUserScramCredentialsResult
Upsertion = AlterUserScramCredentialsRequest.ScramCredentialUpsertion

SALT_BYTES_MAX: Final = 1024
"""The salt is sent to any client that begins a login with the user's name."""


def alter_user_scram_credentials(
    view: ControllerView, request: AlterUserScramCredentialsRequest
) -> Steps[ControllerResult[AlterUserScramCredentialsResponse]]:
    changes: list[Deletion | Upsertion] = [*request.deletions, *request.upsertions]
    made: dict[str, UserScramCredentialRecord | RemoveUserScramCredentialRecord] = {}
    errors: dict[str, ApiError] = {}
    for change in changes:
        if change.name in errors:
            continue
        try:
            if made.pop(change.name, None):
                raise ApiError(
                    ErrorCode.DUPLICATE_RESOURCE, "A user credential cannot be altered twice in the same request"
                )
            made[change.name] = _record(view, change)
        except ApiError as error:
            errors[change.name] = error
        yield
    results = [Result(user=name, error_message=None) for name in made]
    results += [Result(user=name, error_code=error.code, error_message=error.message) for name, error in errors.items()]
    records: list[VersionedRecord] = [(record, 0) for record in made.values()]
    check_record_count(records)
    if view.settings.revokes_tokens:
        stored = view.image.scram.credentials
        revoked = {f"User:{name}" for name, record in made.items() if (record.mechanism, name) in stored}
        # No number of tokens may prevent the change. They come first, so that none outlasts an interrupted one.
        records = [*revoke_tokens(view, revoked), *records]
    response = AlterUserScramCredentialsResponse(results=results)
    return ControllerResult(records, response, is_atomic=len(records) <= MAX_RECORDS_PER_BATCH)


# The messages are Apache Kafka's: its tests want these words.
def _record(
    view: ControllerView, change: Deletion | Upsertion
) -> UserScramCredentialRecord | RemoveUserScramCredentialRecord:
    if not view.image.features.metadata_version.is_scram_supported:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION, "The current metadata.version does not support SCRAM")
    if not change.name:
        raise ApiError(ErrorCode.UNACCEPTABLE_CREDENTIAL, "Username must not be empty")
    mechanism = MECHANISMS_BY_TYPE.get(change.mechanism)
    if mechanism is None:
        raise ApiError(ErrorCode.UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism")
    if isinstance(change, Deletion):
        if (change.mechanism, change.name) not in view.image.scram.credentials:
            raise ApiError(ErrorCode.RESOURCE_NOT_FOUND, "Attempt to delete a user credential that does not exist")
        return RemoveUserScramCredentialRecord(name=change.name, mechanism=change.mechanism)
    if change.iterations < MIN_ITERATIONS:
        raise ApiError(ErrorCode.UNACCEPTABLE_CREDENTIAL, "Too few iterations")
    if change.iterations > MAX_ITERATIONS:
        raise ApiError(ErrorCode.UNACCEPTABLE_CREDENTIAL, "Too many iterations")
    if len(change.salted_password) != mechanism.key_bytes:
        problem = f"A salted password of {mechanism.name} must have {mechanism.key_bytes} bytes."
        raise ApiError(ErrorCode.UNACCEPTABLE_CREDENTIAL, problem)
    if len(change.salt) > SALT_BYTES_MAX:
        raise ApiError(ErrorCode.UNACCEPTABLE_CREDENTIAL, f"The salt has more than {SALT_BYTES_MAX} bytes.")
    keys = keys_of(mechanism, change.salted_password)
    return UserScramCredentialRecord(
        name=change.name,
        mechanism=change.mechanism,
        salt=change.salt,
        stored_key=keys.stored_key,
        server_key=keys.server_key,
        iterations=change.iterations,
    )
