"""A real broker for tests, without Docker and without Java.

    from pytest_barnabas import Broker  # with all of Barnabas: from barnabas.testing import Broker

    with Broker() as broker:
        producer = Producer({"bootstrap.servers": broker.bootstrap_servers})

With pytest there is no need to import anything: ask for the fixture `kafka`, `secure_kafka` or `kafka_cluster`.

This folder is installed under two names. In the main Barnabas package, it is `barnabas.testing`. In the separate
package pytest-barnabas (see `pyproject.toml` in this folder), it is `pytest_barnabas`. To work under both names, its
modules use relative imports for each other. Their only other imports are the standard library and pytest.
"""

from importlib import import_module
from typing import TYPE_CHECKING

__all__ = ["Broker", "BrokerError", "ClientSettings", "Cluster", "InjectedFault", "Record", "UnusedFaultWarning"]

if TYPE_CHECKING:
    from .broker import Broker
    from .client_settings import ClientSettings
    from .cluster import Cluster
    from .errors import BrokerError, UnusedFaultWarning
    from .faults import InjectedFault
    from .messages import Record
else:
    _MODULES = {
        "Broker": "broker",
        "BrokerError": "errors",
        "Cluster": "cluster",
        "Record": "messages",
        "ClientSettings": "client_settings",
        "InjectedFault": "faults",
        "UnusedFaultWarning": "errors",
    }

    def __getattr__(name: str) -> type:
        """Imports a class at its first use, because pytest imports this package in every run."""
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from .installation import BUNDLED_NAME, defers_to_bundled_copy

        source = BUNDLED_NAME if defers_to_bundled_copy() else f"{__name__}.{_MODULES[name]}"
        globals()[name] = getattr(import_module(source), name)
        return globals()[name]

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})
