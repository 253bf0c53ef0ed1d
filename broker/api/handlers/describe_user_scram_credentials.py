"""DescribeUserScramCredentials (API key 50), version 0: the SCRAM users, with their iteration counts.

Only brokers serve this API. Kafka's controllers advertise it, but fail its requests. Counterpart: ScramImage.describe
(KIP-554).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.metadata.encoded import THINGS_AT_ONCE, encode_in_parts
from broker.metadata.image import ScramCredential
from protocol.errors import ErrorCode
from protocol.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
)
from protocol.sasl.scram import MECHANISMS_BY_TYPE

Result = DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult
type Credentials = Mapping[tuple[int, str], ScramCredential]
Info = DescribeUserScramCredentialsResponse.CredentialInfo

_MECHANISMS: Final = sorted(MECHANISMS_BY_TYPE)

# Kafka's tests match this text.
_TWICE = "Cannot describe SCRAM credentials for the same user twice in a single request: "
_UNKNOWN = "Attempt to describe a user credential that does not exist: "


def handle(request: DescribeUserScramCredentialsRequest, context: RequestContext) -> HandlerResult:
    credentials = context.node.metadata.image.scram.credentials
    requested = Counter(user.name for user in request.users or ())
    names: Iterable[str] = requested or (name for key, name in credentials if key == _first_of(name, credentials))

    def results_of(some: Iterable[str]) -> list[Result]:
        return [_result(name, requested[name], credentials) for name in some]

    if len(requested or credentials) <= THINGS_AT_ONCE:
        return _response(results_of(names))
    return encode_in_parts(names, results_of, _response, context.api_version, context.node.clock)


def _first_of(name: str, credentials: Credentials) -> int:
    """Returns the first SCRAM mechanism for which the user has a credential.

    The caller uses this to list each user once, even if the user has credentials for several mechanisms.
    """
    return next((mechanism for mechanism in _MECHANISMS if (mechanism, name) in credentials), 0)


def _response(results: list[Result]) -> DescribeUserScramCredentialsResponse:
    return DescribeUserScramCredentialsResponse(results=results)


def _result(name: str, times_requested: int, credentials: Credentials) -> Result:
    if times_requested > 1:
        return Result(user=name, error_code=ErrorCode.DUPLICATE_RESOURCE, error_message=_TWICE + name)
    infos = [
        Info(mechanism=mechanism, iterations=credentials[mechanism, name].iterations)
        for mechanism in _MECHANISMS
        if (mechanism, name) in credentials
    ]
    if not infos:
        return Result(user=name, error_code=ErrorCode.RESOURCE_NOT_FOUND, error_message=_UNKNOWN + name)
    return Result(user=name, credential_infos=infos)
