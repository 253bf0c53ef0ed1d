"""The exception that `Broker` and `Cluster` raise."""


class BrokerError(Exception):
    """Raised when the test broker fails a request, or has exited. The message includes the end of the broker's log
    output.
    """
