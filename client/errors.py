"""The client's exceptions, with readable messages that name the error, the cause and the address."""

from __future__ import annotations

from typing import Final, Self

from client.advice import command, start_advice
from protocol.errors import ErrorCode

DENIED: Final = frozenset(
    {
        ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
        ErrorCode.TOPIC_AUTHORIZATION_FAILED,
        ErrorCode.GROUP_AUTHORIZATION_FAILED,
    }
)
"""The error codes for a missing permission on the cluster, a topic or a group."""
UNKNOWN_OUTCOME: Final = "The outcome is unknown, and the change may still take effect"
NOT_TRIED: Final = "Not tried, because an earlier request has failed"
_CHANGING_OPERATIONS: Final = ("create", "delete", "alter", "alter-configs")


class ClientError(Exception):
    """A request failed. The message names the request, the node and the cause."""

    is_outcome_unknown = False
    """Whether a change was sent and timed out. The message then says so."""
    is_partly_done = False
    """Whether earlier requests of the same action have succeeded. The message then says which."""

    @property
    def may_have_changed(self) -> bool:
        """Whether the cluster may have changed despite this error."""
        return self.is_outcome_unknown or self.is_partly_done

    def mark_outcome_unknown(self) -> Self:
        if not self.is_outcome_unknown:
            self.is_outcome_unknown = True
            self.args = (f"{UNKNOWN_OUTCOME}. {self}",)
        return self


class UnreachableError(ClientError):
    """No node responded in time."""

    unanswered: object = None
    """The request that was sent but got no response, if any. The node may have executed the request nevertheless."""


class NoNodeError(UnreachableError):
    """Every address refuses connections, and none has ever responded."""


class WrongAddressError(UnreachableError):
    """The cluster responds, but one of its nodes is unreachable at its advertised address."""


class NodeTlsError(WrongAddressError):
    """TLS fails with one node, but works with another.

    The cause must be the failing node's certificate or trust store.
    """


class NoBrokersError(UnreachableError):
    """A node responded, but its metadata lists no broker yet."""


class ThrottledError(UnreachableError):
    """The request was not sent, because the client has exceeded a quota and is throttled beyond the call's timeout."""


class LoginRefusedError(ClientError):
    """Authentication failed: the cluster rejected the password or the token."""


class UnsupportedApiError(ClientError):
    """The node and this client have no version of the API in common."""


class RefusedError(ClientError):
    """A node responded with an error code."""

    def __init__(
        self,
        code: int,
        message: str | None = None,
        operation: str = "",
        *,
        topic: str | None = None,
        group: str | None = None,
        transactional_id: str | None = None,
    ) -> None:
        """Creates the error for a response's error code.

        For an authorization failure, the error's text names the missing permission, such as `write topic orders`. The
        permission is built from `operation` and one of `topic`, `group` and `transactional_id`, chosen by the error
        code.
        """
        self.code = code
        kind, name = {
            int(ErrorCode.TOPIC_AUTHORIZATION_FAILED): ("topic", topic),
            int(ErrorCode.GROUP_AUTHORIZATION_FAILED): ("group", group),
            int(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED): ("transactional-id", transactional_id),
        }.get(code, ("cluster", None))
        if code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED and topic and operation in ("create", "alter-configs"):
            operation = "alter"  # Of a topic's settings, only its protection needs a permission on the cluster.
        is_known = operation and (name or code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
        self.missing_permission = f"{operation} {kind} {name or ''}".rstrip() if is_known else None
        """For an authorization failure, the permission that is missing, such as `write topic orders`.

        None if unknown.
        """
        super().__init__(
            f"No right to {self.missing_permission}" if self.missing_permission else message or message_of(code)
        )
        if code == ErrorCode.REQUEST_TIMED_OUT and operation in _CHANGING_OPERATIONS:
            self.mark_outcome_unknown()

    @property
    def is_retriable(self) -> bool:
        """Whether the request may succeed if it is repeated later or sent to another node."""
        return self.code in _PASSING


def name_of(code: int) -> str:
    try:
        return ErrorCode(code).name
    except ValueError:
        return f"error {code}"


def message_of(code: int) -> str:
    """Returns the default message of an error code."""
    try:
        known = ErrorCode(code)
    except ValueError:
        return f"error {code}, which this client does not know"
    return f"{known.name}: {known.message}"


def with_remedy(error: ClientError) -> str:
    """Returns the error's message, followed by a suggested remedy if there is one."""
    if isinstance(error, NodeTlsError):
        return f"{error}; TLS works with other nodes, so check this node's key store and trust store"
    if isinstance(error, WrongAddressError):
        return (
            f"{error}; if it is running, advertise an address that is reachable from here (`{command('doctor')}` finds "
            "it)"
        )
    if isinstance(error, NoNodeError) and (advice := start_advice()):
        return f"{error}; {advice}"
    if isinstance(error, UnreachableError):
        return f"{error}; `{command('doctor')}` can help to find the cause"
    if isinstance(error, RefusedError) and error.missing_permission is not None:
        return f"{error}; {_LOG_IN}, or add the ACL: `barnabas acl allow User:NAME {error.missing_permission}`"
    remedy = _REMEDIES.get(error.code) if isinstance(error, RefusedError) else None
    return str(error) if remedy is None else f"{str(error).removesuffix('.')}; {remedy}"


def check(code: int, message: str | None = None, operation: str = "", **names: str | None) -> None:
    """Raises RefusedError, built from the other arguments, if `code` is an error code."""
    if code:
        raise RefusedError(code, message, operation, **names)


_LOG_IN: Final = "log in as a user with this permission (--command-config)"
_REMEDIES: Final[dict[int, str]] = {
    ErrorCode.SECURITY_DISABLED: "set authorizer.class.name for all nodes first",
    ErrorCode.NON_EMPTY_GROUP: "stop its consumers first",
    ErrorCode.CLUSTER_AUTHORIZATION_FAILED: _LOG_IN,
    ErrorCode.TOPIC_AUTHORIZATION_FAILED: _LOG_IN,
}
_PASSING: Final = frozenset(
    {
        ErrorCode.LEADER_NOT_AVAILABLE,
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.BROKER_NOT_AVAILABLE,
        ErrorCode.REPLICA_NOT_AVAILABLE,
        ErrorCode.NETWORK_EXCEPTION,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NOT_COORDINATOR,
        ErrorCode.NOT_CONTROLLER,
        ErrorCode.KAFKA_STORAGE_ERROR,
        ErrorCode.LISTENER_NOT_FOUND,
        ErrorCode.FENCED_LEADER_EPOCH,
        ErrorCode.UNKNOWN_LEADER_EPOCH,
        ErrorCode.OFFSET_NOT_AVAILABLE,
        ErrorCode.UNSTABLE_OFFSET_COMMIT,
        ErrorCode.CONCURRENT_TRANSACTIONS,
    }
)
"""The error codes that this client retries.

Like Kafka's admin client, this client does not retry every code that the protocol calls retriable. For example,
REQUEST_TIMED_OUT and UNKNOWN_TOPIC_OR_PARTITION are left out.
"""
