"""The one source of the version. A build that is not of a release's tag appends its commit here (hatch_build.py)."""

__version__ = "0.8.0.dev0"
KAFKA_VERSION = "4.4.0"
"""The release of Apache Kafka that this one behaves like."""
MANUAL_URL = ""
"""Only a published build knows its repository, and has the address here (hatch_build.py)."""
