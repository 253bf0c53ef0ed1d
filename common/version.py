"""The only place that defines Barnabas's version.

In a build that is not from a release tag, hatch_build.py appends the commit id to the version in this file.
"""

__version__ = "0.11.0.dev0"
KAFKA_VERSION = "4.4.0"
"""The Apache Kafka release whose behavior this Barnabas release matches."""
MANUAL_URL = ""
"""The web address of the manual. It is empty except in a published build, where hatch_build.py fills it in."""
