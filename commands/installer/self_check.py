"""Checks that this release can run a node on this machine. The check runs in a separate process, because loading a
library may cause a crash.
"""

from __future__ import annotations

from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from commands.connecting.connection import read_properties
from commands.setup.plan import SetupError
from protocol.native import MISSING, native

_MODULES: Final = (
    *("broker.node.node", "broker.environment.store_process", "gateway.for_node"),
    # These libraries have machine code, and are loaded only when they are needed.
    *("confluent_kafka", "cramjam", "httptools", "lz4.frame", "obstore", "re2", "regex", "uvloop", "zstandard"),
    "zlib_ng.zlib_ng",
)


def check_program(settings_file: Path | None) -> None:
    if native is None:
        raise SetupError(MISSING)
    for name in _MODULES:
        try:
            import_module(name)
        except ImportError as error:
            raise SetupError(f"{name} cannot be loaded on this machine: {error}") from None
    settings = {} if settings_file is None else read_properties(str(settings_file))
    for key, value in settings.items():
        if key.endswith("sasl.enabled.mechanisms") and "GSSAPI" in value.upper() and find_spec("gssapi") is None:
            raise SetupError(
                f"{settings_file} has GSSAPI in {key}, and the package does not include Kerberos. Keep this node in a "
                "virtual environment; see run/upgrade.md in the manual"
            )
