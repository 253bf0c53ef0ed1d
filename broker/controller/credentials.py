"""Dispatches requests about SCRAM users and delegation tokens. The controller imports this module only at the first
such request.
"""

from __future__ import annotations

from broker.controller.delegation_tokens import (
    create_delegation_token,
    expire_delegation_token,
    renew_delegation_token,
)
from broker.controller.event_queue import Steps
from broker.controller.scram_users import alter_user_scram_credentials
from broker.controller.view import ControllerResult, ControllerView
from broker.environment.environment import Clock, Random
from protocol.messages.alter_user_scram_credentials import AlterUserScramCredentialsRequest
from protocol.messages.create_delegation_token import CreateDelegationTokenRequest
from protocol.messages.expire_delegation_token import ExpireDelegationTokenRequest
from protocol.messages.renew_delegation_token import RenewDelegationTokenRequest
from protocol.schema import Message


def handle(
    view: ControllerView, request: Message, version: int, requester: str, clock: Clock, random: Random
) -> ControllerResult[Message] | Steps[ControllerResult[Message]]:
    """Handles a request about SCRAM credentials or delegation tokens. `requester` is the sender's principal."""
    now_ms = clock.wall_ms()
    if isinstance(request, AlterUserScramCredentialsRequest):
        return alter_user_scram_credentials(view, request)
    if isinstance(request, CreateDelegationTokenRequest):
        return create_delegation_token(view, request, version, requester, random.uuid(), now_ms)
    if isinstance(request, RenewDelegationTokenRequest):
        return renew_delegation_token(view, request, requester, now_ms)
    assert isinstance(request, ExpireDelegationTokenRequest), type(request)
    return expire_delegation_token(view, request, requester, now_ms)
