"""Barnabas: a Kafka-compatible event broker. The command is `barnabas`; see `barnabas --help`.

Start with `__main__.py`, the command's entry point. `testing` has the brokers for users' tests, and `test_node` is the
process that runs these brokers.
"""

import os

_HERE = os.path.dirname(os.path.realpath(__file__))
_APP = os.path.join(_HERE, "_app") if os.path.isdir(os.path.join(_HERE, "_app")) else os.path.dirname(_HERE)
"""The folder that contains Barnabas's top-level packages, such as `broker`. Only the `barnabas` command puts this
folder on `sys.path`.
"""


def __getattr__(name: str) -> str:
    if name not in ("__version__", "KAFKA_VERSION"):
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    import runpy

    return str(runpy.run_path(os.path.join(_APP, "common", "version.py"))[name])
