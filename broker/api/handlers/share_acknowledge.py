"""ShareAcknowledge (API key 79), versions 1-2: a member accepts, releases or rejects records, or renews their locks.

The response waits until the share coordinator has stored the new states. Counterpart:
KafkaApis.handleShareAcknowledgeRequest; KIP-932, KIP-1222.
"""

from __future__ import annotations

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.share_requests import acknowledge, fill_in, member_of
from broker.sharing.manager import PartitionErrors
from broker.sharing.sessions import INITIAL_EPOCH, ShareSession
from protocol.errors import ApiError, ErrorCode
from protocol.messages.share_acknowledge import ShareAcknowledgeRequest, ShareAcknowledgeResponse


def handle(request: ShareAcknowledgeRequest, context: RequestContext) -> HandlerResult:
    group_id, member_id = member_of(request, context)
    if request.share_session_epoch == INITIAL_EPOCH:
        raise ApiError(ErrorCode.INVALID_SHARE_SESSION_EPOCH)
    session = context.node.sharing.manager.sessions.resume(group_id, member_id, request.share_session_epoch)
    outcome = acknowledge(request, session, context)
    if outcome.done():
        return _response(session, outcome.errors, context)
    return outcome.map(lambda errors: _response(session, errors, context))


def _response(session: ShareSession, errors: PartitionErrors, context: RequestContext) -> ShareAcknowledgeResponse:
    responses = {}
    for partition_id, error in errors.items():
        data = responses[partition_id] = ShareAcknowledgeResponse.PartitionData(partition_index=partition_id[1])
        if error is not None:
            data.error_code, data.error_message = error.code, error.message
    response = ShareAcknowledgeResponse(acquisition_lock_timeout_ms=session.group.settings.lock_duration_ms)
    fill_in(response, ShareAcknowledgeResponse.ShareAcknowledgeTopicResponse, responses, context)
    return response
