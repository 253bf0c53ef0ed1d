"""DescribeDelegationToken (API key 41), versions 1-3: lists the delegation tokens that the sender may see.

If the request names users (`owners`), a token is listed only if one of them is its owner, requester or renewer.

Only brokers serve this API. Kafka's controllers advertise it, but answer it with an error. Counterpart:
KafkaApis.handleDescribeTokensRequest.
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.api.handlers.delegation_tokens import may_ask, split_principal
from broker.metadata.image import DelegationToken
from broker.security.tokens import TokenSecret, is_concerned
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode
from protocol.messages.describe_delegation_token import DescribeDelegationTokenRequest, DescribeDelegationTokenResponse

Described = DescribeDelegationTokenResponse.DescribedDelegationToken
Renewer = DescribeDelegationTokenResponse.DescribedDelegationTokenRenewer


def handle(request: DescribeDelegationTokenRequest, context: RequestContext) -> DescribeDelegationTokenResponse:
    if not may_ask(context):
        return DescribeDelegationTokenResponse(error_code=ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)
    key = context.node.config.delegation_token_secret_key
    if not key:
        return DescribeDelegationTokenResponse(error_code=ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED)
    secret = TokenSecret(key)
    owners = None
    if request.owners is not None:
        owners = [f"{owner.principal_type}:{owner.principal_name}" for owner in request.owners]
    return DescribeDelegationTokenResponse(
        tokens=[
            _describe(token_id, token, secret, context.api_version)
            for token_id, token in context.node.metadata.image.delegation_tokens.tokens.items()
            if (owners is None or any(is_concerned(token, owner) for owner in owners))
            and _may_see(token_id, token, context)
        ]
    )


def _may_see(token_id: str, token: DelegationToken, context: RequestContext) -> bool:
    return (
        is_concerned(token, context.principal)
        or context.authorize(Operation.DESCRIBE, ResourceType.DELEGATION_TOKEN, token_id)
        or context.authorize(Operation.DESCRIBE_TOKENS, ResourceType.USER, token.owner)
    )


def _describe(token_id: str, token: DelegationToken, secret: TokenSecret, version: int) -> Described:
    kind, name = split_principal(token.owner)
    described = Described(
        principal_type=kind,
        principal_name=name,
        issue_timestamp=token.issue_timestamp_ms,
        expiry_timestamp=token.expiration_timestamp_ms,
        max_timestamp=token.max_timestamp_ms,
        token_id=token_id,
        hmac=secret.hmac_of(token_id),
        renewers=[
            Renewer(principal_type=kind, principal_name=name) for kind, name in map(split_principal, token.renewers)
        ],
    )
    if version >= 3:
        described.token_requester_principal_type, described.token_requester_principal_name = split_principal(
            token.requester
        )
    return described
