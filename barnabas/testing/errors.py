"""The exception that `Broker` and `Cluster` raise, the warning of their fixtures, and a text that both use."""


class BrokerError(Exception):
    """Raised when the test broker fails a request, or has exited. The message includes the end of the broker's log
    output.
    """


class UnusedFaultWarning(UserWarning):
    """A test has injected a fault that no request has met, so the test has not shown what it seems to show."""


def describe_missing(kind: str, name: str, known: list[str]) -> str:
    from difflib import get_close_matches  # Nodes import this module at their start.

    nearest = "".join(f" (did you mean {each}?)" for each in get_close_matches(name, known, 1))
    return f"there is no {kind} {name}{nearest}"
