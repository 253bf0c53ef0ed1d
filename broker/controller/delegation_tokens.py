"""Creates, renews and expires delegation tokens.

The API handler, not this module, checks whether a client may request tokens, and for which users. Counterpart:
DelegationTokenControlManager (KIP-48, KIP-900).
"""

from __future__ import annotations

import logging
from collections.abc import Set
from typing import Final

from broker.controller.view import MAX_RECORDS_PER_USER_OPERATION, ControllerResult, ControllerView
from broker.metadata.image import DelegationToken
from broker.metadata.image_records import VersionedRecord, delegation_token_record
from broker.security.tokens import TokenSettings, has_expired, may_renew
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid, uuid_to_string
from protocol.messages.create_delegation_token import CreateDelegationTokenRequest, CreateDelegationTokenResponse
from protocol.messages.expire_delegation_token import ExpireDelegationTokenRequest, ExpireDelegationTokenResponse
from protocol.messages.renew_delegation_token import RenewDelegationTokenRequest, RenewDelegationTokenResponse
from protocol.metadata.security import RemoveDelegationTokenRecord

logger = logging.getLogger(__name__)

LAST_MS: Final = 2**63 - 1
USER: Final = "User"


def create_delegation_token(
    view: ControllerView, request: CreateDelegationTokenRequest, version: int, requester: str, new_id: Uuid, now_ms: int
) -> ControllerResult[CreateDelegationTokenResponse]:
    owner = requester
    if request.owner_principal_name:
        owner = f"{request.owner_principal_type}:{request.owner_principal_name}"
    response = CreateDelegationTokenResponse()
    response.principal_type, _, response.principal_name = owner.partition(":")
    if version >= 3:
        kind, _, name = requester.partition(":")
        response.token_requester_principal_type, response.token_requester_principal_name = kind, name
    try:
        settings = _settings(view)
        if any(renewer.principal_type != USER for renewer in request.renewers):
            raise ApiError(ErrorCode.INVALID_PRINCIPAL_TYPE)
    except ApiError as error:
        response.error_code = error.code
        return ControllerResult([], response)
    lifetime_ms = settings.max_lifetime_ms
    if request.max_lifetime_ms > 0:
        lifetime_ms = min(lifetime_ms, request.max_lifetime_ms)
    max_ms = min(now_ms + lifetime_ms, LAST_MS)
    token_id = uuid_to_string(new_id)
    token = DelegationToken(
        owner=owner,
        requester=requester,
        renewers=tuple(f"{renewer.principal_type}:{renewer.principal_name}" for renewer in request.renewers),
        issue_timestamp_ms=now_ms,
        max_timestamp_ms=max_ms,
        expiration_timestamp_ms=min(max_ms, now_ms + settings.renewal_ms),
    )
    response.issue_timestamp_ms = token.issue_timestamp_ms
    response.expiry_timestamp_ms = token.expiration_timestamp_ms
    response.max_timestamp_ms = token.max_timestamp_ms
    response.token_id = token_id
    response.hmac = settings.secret.hmac_of(token_id)
    return ControllerResult([delegation_token_record(token_id, token)], response)


def renew_delegation_token(
    view: ControllerView, request: RenewDelegationTokenRequest, requester: str, now_ms: int
) -> ControllerResult[RenewDelegationTokenResponse]:
    try:
        settings = _settings(view)
        token_id, token = _find_token(view, settings, request.hmac)
        if has_expired(token, now_ms):
            raise ApiError(ErrorCode.DELEGATION_TOKEN_EXPIRED)
        _check_renewer(token, requester)
    except ApiError as error:
        return ControllerResult([], RenewDelegationTokenResponse(error_code=error.code))
    renewal_ms = settings.renewal_ms
    if request.renew_period_ms > 0:
        renewal_ms = min(renewal_ms, request.renew_period_ms)
    expiry_ms = min(token.max_timestamp_ms, now_ms + renewal_ms)
    record = delegation_token_record(token_id, token._replace(expiration_timestamp_ms=expiry_ms))
    return ControllerResult([record], RenewDelegationTokenResponse(expiry_timestamp_ms=expiry_ms))


def expire_delegation_token(
    view: ControllerView, request: ExpireDelegationTokenRequest, requester: str, now_ms: int
) -> ControllerResult[ExpireDelegationTokenResponse]:
    """Handles ExpireDelegationToken. A negative expiry period removes the token at once, even if the token has already
    expired."""
    try:
        token_id, token = _find_token(view, _settings(view), request.hmac)
        _check_renewer(token, requester)
        if request.expiry_time_period_ms < 0:
            record = (RemoveDelegationTokenRecord(token_id=token_id), 0)
            return ControllerResult([record], ExpireDelegationTokenResponse(expiry_timestamp_ms=now_ms))
        if has_expired(token, now_ms):
            raise ApiError(ErrorCode.DELEGATION_TOKEN_EXPIRED)
    except ApiError as error:
        return ControllerResult([], ExpireDelegationTokenResponse(error_code=error.code))
    expiry_ms = min(token.max_timestamp_ms, now_ms + request.expiry_time_period_ms)
    changed = delegation_token_record(token_id, token._replace(expiration_timestamp_ms=expiry_ms))
    return ControllerResult([changed], ExpireDelegationTokenResponse(expiry_timestamp_ms=expiry_ms))


def remove_expired_tokens(view: ControllerView, now_ms: int) -> ControllerResult[bool]:
    """Returns the metadata records that remove expired delegation tokens. The result's `response` is True if more
    expired tokens remain to be removed.
    """
    tokens = view.image.delegation_tokens.tokens
    expired = [token_id for token_id, token in tokens.items() if has_expired(token, now_ms)]
    records: list[VersionedRecord] = []
    for token_id in expired[:MAX_RECORDS_PER_USER_OPERATION]:
        logger.info("Delegation token %s of %s has expired.", token_id, tokens[token_id].owner)
        records.append((RemoveDelegationTokenRecord(token_id=token_id), 0))
    return ControllerResult(records, len(expired) > len(records))


def revoke_tokens(view: ControllerView, principals: Set[str]) -> list[VersionedRecord]:
    """Returns the metadata records that remove every delegation token owned or requested by one of `principals`.

    The caller passes the users whose passwords are being deleted or replaced. If one of them is a super user, all
    tokens in the cluster are removed. A super user may have read the HMAC of any token, and the HMAC is the token's
    password.
    """
    has_super_user = not principals.isdisjoint(view.settings.super_users)
    records: list[VersionedRecord] = [
        (RemoveDelegationTokenRecord(token_id=token_id), 0)
        for token_id, token in view.image.delegation_tokens.tokens.items()
        if has_super_user or token.owner in principals or token.requester in principals
    ]
    if records:
        logger.info("%d delegation token(s) end with a deleted or replaced password.", len(records))
    return records


def _settings(view: ControllerView) -> TokenSettings:
    if view.settings.tokens is None:
        raise ApiError(ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED)
    if not view.image.features.metadata_version.is_delegation_token_supported:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION)
    return view.settings.tokens


def _find_token(view: ControllerView, settings: TokenSettings, shown: bytes) -> tuple[str, DelegationToken]:
    tokens = view.image.delegation_tokens.tokens
    token_id = settings.secret.find(tokens, shown)
    if token_id is None:
        raise ApiError(ErrorCode.DELEGATION_TOKEN_NOT_FOUND)
    return token_id, tokens[token_id]


def _check_renewer(token: DelegationToken, requester: str) -> None:
    if not may_renew(token, requester):
        raise ApiError(ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH)
