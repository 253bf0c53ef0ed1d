"""What can become of a request, for people to read: errors by name, with the cause and the address."""

from __future__ import annotations

from typing import Final

from client.advice import command
from protocol.errors import ErrorCode


class ClientError(Exception):
    """A request came to nothing. The text says what was asked, of whom, and why."""


class UnreachableError(ClientError):
    """Nobody answered in time."""


class WrongAddressError(UnreachableError):
    """The cluster answers, and a node of it does not at the address where it wants its clients to connect."""


class NoBrokersError(UnreachableError):
    """A node has answered, and knows of no broker yet."""


class LoginRefusedError(ClientError):
    """The cluster does not accept the name and password, or the token."""


class UnsupportedApiError(ClientError):
    """The node knows no version of the API that this client knows."""


class RefusedError(ClientError):
    """A node has answered with an error code."""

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
        """`operation` is what a user must have the right to, in the words of `barnabas acl`, and the names are what the
        request was about: the code says which of them the user lacks it for."""
        self.code = code
        kind, name = {
            int(ErrorCode.TOPIC_AUTHORIZATION_FAILED): ("topic", topic),
            int(ErrorCode.GROUP_AUTHORIZATION_FAILED): ("group", group),
            int(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED): ("transactional-id", transactional_id),
        }.get(code, ("cluster", None))
        is_known = operation and (name or code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
        self.right = f"{operation} {kind} {name or ''}".rstrip() if is_known else None
        """The right that is missing, as far as is known."""
        super().__init__(f"No right to {self.right}" if self.right else message or message_of(code))

    @property
    def is_passing(self) -> bool:
        """Whether the same request may succeed a moment later, or at another node."""
        return self.code in _PASSING


def name_of(code: int) -> str:
    try:
        return ErrorCode(code).name
    except ValueError:
        return f"error {code}"


def message_of(code: int) -> str:
    """Returns a text for an error that came without one."""
    try:
        known = ErrorCode(code)
    except ValueError:
        return f"error {code}, which this client does not know"
    return f"{known.name}: {known.message}"


def with_remedy(error: ClientError) -> str:
    """Returns what the error says, and what to do, where the words of the cluster leave that open."""
    if isinstance(error, WrongAddressError):
        return f"{error}; if it runs, name an address there that works from here (`{command('doctor')}` finds it)"
    if isinstance(error, UnreachableError):
        return f"{error}; `{command('doctor')}` looks for the cause"
    if isinstance(error, RefusedError) and error.right is not None:
        return f"{error}; {_LOG_IN}, or give the right: `barnabas acl allow User:NAME {error.right}`"
    remedy = _REMEDIES.get(error.code) if isinstance(error, RefusedError) else None
    return str(error) if remedy is None else f"{str(error).removesuffix('.')}; {remedy}"


def check(code: int, message: str | None = None, operation: str = "", **names: str | None) -> None:
    """Raises Refused, which tells of the other arguments, unless the code is that of success."""
    if code:
        raise RefusedError(code, message, operation, **names)


_LOG_IN: Final = "log in as a user with this right, by --command-config"
_REMEDIES: Final[dict[int, str]] = {
    ErrorCode.SECURITY_DISABLED: "set authorizer.class.name for all nodes first",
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
"""These errors may pass. Left out are those that Kafka's admin client hands on at once, such as REQUEST_TIMED_OUT and
UNKNOWN_TOPIC_OR_PARTITION."""
