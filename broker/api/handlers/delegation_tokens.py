"""Authorization and error responses shared by the delegation token APIs.

A client may not use these APIs if it is unauthenticated, or if it authenticated with a token (KIP-48). The node that
receives the client's request rejects both kinds of client (`may_ask`).

That node may then forward the request to the controller. The controller cannot see the client's connection, so it
checks only two things about the client (`refusal`):

- The client did not authenticate with a token.
- If the client requests a token for another user, it has the CreateTokens permission for that user.

Counterpart: allowTokenRequests of KafkaApis and ControllerApis.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from broker.api.handlers.context import AnyContext
from broker.security.origin import Origin
from protocol.acls import ANONYMOUS, Operation, ResourceType
from protocol.errors import ErrorCode
from protocol.messages.create_delegation_token import CreateDelegationTokenRequest, CreateDelegationTokenResponse
from protocol.messages.expire_delegation_token import ExpireDelegationTokenRequest, ExpireDelegationTokenResponse
from protocol.messages.renew_delegation_token import RenewDelegationTokenRequest, RenewDelegationTokenResponse
from protocol.records.record import NO_TIMESTAMP
from protocol.schema import Message

if TYPE_CHECKING:
    from broker.security.authorizer import Authorizer

type TokenRequest = CreateDelegationTokenRequest | RenewDelegationTokenRequest | ExpireDelegationTokenRequest

USER: Final = "User"


def may_ask(context: AnyContext) -> bool:
    protocol = context.node.config.listener_security_protocol_map.get(context.listener_name, "PLAINTEXT")
    if protocol == "PLAINTEXT" or (protocol == "SSL" and context.principal == ANONYMOUS):
        return False
    return not context.origin.is_by_token


def refusal(request: TokenRequest, version: int, origin: Origin, authorizer: Authorizer | None) -> Message | None:
    """Checks whether the sender may make a delegation token request.

    Returns an error response if the request is not allowed, or None if the request may go on to the active controller.
    """
    if origin.is_by_token:
        return not_allowed(request, version, origin)
    if not isinstance(request, CreateDelegationTokenRequest):
        return None
    owner = _owner(request, origin)
    if (
        authorizer is not None
        and owner != origin.principal
        and not authorizer.authorize(origin, Operation.CREATE_TOKENS, ResourceType.USER, owner)
    ):
        return _not_created(request, version, origin, ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED)
    if any(renewer.principal_type != USER for renewer in request.renewers):
        return _not_created(request, version, origin, ErrorCode.INVALID_PRINCIPAL_TYPE)
    return None


def not_allowed(request: TokenRequest, version: int, origin: Origin) -> Message:
    """Returns the response for a client that may not use the token APIs."""
    code = ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
    if isinstance(request, CreateDelegationTokenRequest):
        return _not_created(request, version, origin, code)
    is_renewal = isinstance(request, RenewDelegationTokenRequest)
    response = RenewDelegationTokenResponse if is_renewal else ExpireDelegationTokenResponse
    return response(error_code=code, expiry_timestamp_ms=NO_TIMESTAMP)


def split_principal(principal: str) -> tuple[str, str]:
    """Splits a principal such as User:alice into its type and name."""
    kind, _, name = principal.partition(":")
    return kind, name


def _owner(request: CreateDelegationTokenRequest, origin: Origin) -> str:
    if not request.owner_principal_name:
        return origin.principal
    return f"{request.owner_principal_type or ''}:{request.owner_principal_name}"


def _not_created(
    request: CreateDelegationTokenRequest, version: int, origin: Origin, code: ErrorCode
) -> CreateDelegationTokenResponse:
    """Builds the error response for CreateDelegationToken, which must still name the owner and the requester."""
    owner_type, owner_name = split_principal(_owner(request, origin))
    response = CreateDelegationTokenResponse(
        error_code=code,
        principal_type=owner_type,
        principal_name=owner_name,
        issue_timestamp_ms=NO_TIMESTAMP,
        expiry_timestamp_ms=NO_TIMESTAMP,
        max_timestamp_ms=NO_TIMESTAMP,
    )
    if version >= 3:
        requester_type, requester_name = split_principal(origin.principal)
        response.token_requester_principal_type = requester_type
        response.token_requester_principal_name = requester_name
    return response
