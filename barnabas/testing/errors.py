"""The exception that `Broker` and `Cluster` raise."""


class BrokerError(Exception):
    """The broker failed a request of a test, or has exited. The message includes the end of its log."""
