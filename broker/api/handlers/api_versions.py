"""ApiVersions (API key 18), versions 0-5: the APIs of this listener, and the cluster's features.

`broker.api.dispatch` handles unknown versions. From version 3, the client sends its software name and version, which
are validated (KIP-511). Before version 4, features with a minimum level of 0 are omitted, because clients that send the
older versions cannot parse them (KAFKA-17492). From version 5, a client may name the cluster and broker that it
expects. The client bootstraps again if it has reached a different cluster or broker.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import lru_cache
from typing import Final

from broker.api.api import PRIVATE_API
from broker.api.handlers.context import AnyContext, HandlerResult, NodeServices
from broker.metadata.encoded import EncodedResponse, encode_response
from broker.network.server.login_steps import refuse_login
from broker.security.origin import read_claimed_name
from protocol import apis
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.migration_call import MIGRATION_CLIENT_ID
from protocol.extensions.private_api import ADMIN_CALLS_CLIENT_ID
from protocol.features import supported_features
from protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse

_TELEMETRY: Final = (apis.GET_TELEMETRY_SUBSCRIPTIONS, apis.PUSH_TELEMETRY)
"""The API keys for client metrics (KIP-714). If the node exposes no metrics, these APIs are not advertised, so that
clients do not start pushing metrics.
"""
_PRIVATE_API: Final[dict[str | None, Callable[[NodeServices], bool]]] = {
    apis.PRIVATE_CLIENT_ID: lambda node: True,
    ADMIN_CALLS_CLIENT_ID: lambda node: True,
    MIGRATION_CLIENT_ID: lambda node: True,
    apis.BACKUP_CLIENT_ID: lambda node: node.backup is not None,
    apis.SERIES_CLIENT_ID: lambda node: node.config.barnabas_series_interval_ms > 0,
}
"""The client ids to which a broker offers the private API, each with the condition for that."""
_SOFTWARE: Final = re.compile(r"[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?")

ApiRanges = tuple[tuple[int, int, int], ...]
FeatureLevels = tuple[tuple[str, int], ...]


def handle(request: ApiVersionsRequest, context: AnyContext) -> HandlerResult:
    login = context.connection.login.authentication
    if login is not None and login.has_handshake:
        refusal = ApiVersionsResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE)
        return refuse_login(context.connection, "ApiVersions where SaslAuthenticate was expected", refusal)
    version = context.api_version
    if version >= 3:
        _note_software(request, context)
    if request.unknown_tagged_fields:
        context.connection.login.claimed_name = read_claimed_name(request)
    node = context.node
    if request.cluster_id is not None or request.node_id != -1:
        _check_destination(request, context)
    levels, epoch = node.metadata.finalized_features()
    if isinstance(node, NodeServices):
        has_private_api = context.client_id in _PRIVATE_API and _PRIVATE_API[context.client_id](node)
    else:
        has_private_api = request.client_software_name == apis.NODE_SOFTWARE
    served = (*node.apis, PRIVATE_API.advertised) if has_private_api else node.apis
    content = version, served, getattr(node, "telemetry", None) is not None, tuple(levels.items()), epoch
    # The throttle time is in the middle of this response, where it cannot be set after encoding.
    return _encoded_response(*content) if context.charges is None else _response(*content)


def _response(
    version: int, served: ApiRanges, has_telemetry: bool, levels: FeatureLevels, epoch: int
) -> ApiVersionsResponse:
    return ApiVersionsResponse(
        api_keys=[
            ApiVersionsResponse.ApiVersion(api_key=key, min_version=lowest, max_version=highest)
            for key, lowest, highest in served
            if has_telemetry or key not in _TELEMETRY
        ],
        supported_features=[
            ApiVersionsResponse.SupportedFeatureKey(name=name, min_version=supported.min, max_version=supported.max)
            for name, supported in supported_features().items()
            if version >= 4 or supported.min > 0
        ],
        finalized_features=[
            ApiVersionsResponse.FinalizedFeatureKey(name=name, min_version_level=level, max_version_level=level)
            for name, level in levels
        ],
        finalized_features_epoch=epoch,
    )


@lru_cache(maxsize=8)
def _encoded_response(
    version: int, served: ApiRanges, has_telemetry: bool, levels: FeatureLevels, epoch: int
) -> EncodedResponse:
    """Returns the encoded ApiVersions response. The result is cached, because clients send ApiVersions on every new
    connection.
    """
    return encode_response(_response(version, served, has_telemetry, levels, epoch), version)


def _check_destination(request: ApiVersionsRequest, context: AnyContext) -> None:
    if request.cluster_id is None or request.node_id == -1:
        raise ApiError(ErrorCode.INVALID_REQUEST, "the cluster id and the node id must be given together")
    node = context.node
    if isinstance(node, NodeServices) and (request.cluster_id, request.node_id) != (
        node.cluster_id,
        node.config.node_id,
    ):
        raise ApiError(ErrorCode.REBOOTSTRAP_REQUIRED)


def _note_software(request: ApiVersionsRequest, context: AnyContext) -> None:
    name, version = request.client_software_name, request.client_software_version
    if not _SOFTWARE.fullmatch(name) or not _SOFTWARE.fullmatch(version):
        raise ApiError(ErrorCode.INVALID_REQUEST, "the client's software name or version is not valid")
    context.connection.client_software_name = name
    context.connection.client_software_version = version
