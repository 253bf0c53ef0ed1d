"""The version of this release. `barnabas.__version__` and the package's metadata come from here."""

__version__ = "0.1.0"
KAFKA_VERSION = "4.4.0"
"""The release of Apache Kafka that this one behaves like."""
