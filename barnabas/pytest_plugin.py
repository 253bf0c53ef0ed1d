"""The pytest plug-in of the whole package, under the name that `-p` and `pytest_plugins` know it by."""

from barnabas.testing.plugin import *  # noqa: F403
