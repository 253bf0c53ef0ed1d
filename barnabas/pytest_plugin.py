"""Exposes the pytest plug-in of `barnabas.testing` under the module name that `-p` and `pytest_plugins` use."""

from barnabas.testing.plugin import *  # noqa: F403
