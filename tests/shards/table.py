"""The shards, and the tests of each. A shard should take about 20 minutes on two cores.

A test belongs to the shard that has the longest matching path. The shards `other` and `docker` have the path `tests`,
so a test in a new folder is never left out. `.github/workflows/long.yml` repeats the names.
"""

from pathlib import PurePosixPath

LONG_SHARDS = {
    "client-events": ["tests/faults/client_events/test_events.py"],
    "previous-release": ["tests/faults/client_events/comparison", "tests/features/upgrades/test_previous_release.py"],
    "aged-logs": ["tests/faults/client_events/aged", "tests/faults/costs"],
    "incidents": ["tests/faults/incidents", "tests/faults/client_events/test_impaired_nodes.py"],
    "simulation": ["tests/faults/simulation", "tests/faults/elections", "tests/faults/fuzz"],
    "disk-faults": ["tests/faults/crash", "tests/faults/power", "tests/faults/repair"],
    "journal": ["tests/faults/journal"],
    "cluster": ["tests/features/cluster"],
    "setup": ["tests/features/setup"],
    "setup-sequences": ["tests/features/setup/sequences"],
    "gateway": [f"tests/features/{each}" for each in ("console", "gateway", "registry", "rest")],
    "clients": [f"tests/features/{each}" for each in ("clients", "guide", "kerberos", "pytest_plugin")],
    "migration": ["tests/features/migrate", "tests/unit/commands/migration"],
    "zookeeper": ["tests/features/zookeeper", "tests/features/zookeeper_bridge"],
    "kafka": ["tests/kafka"],
    "kafka-oracle": ["tests/kafka/oracle"],
    # Both paths need the package for servers, which a process builds only once.
    "packaging": ["tests/packaging", "tests/features/setup/test_going_back_by_restore.py"],
    "kubernetes": ["tests/packaging/helm/test_on_kubernetes.py"],
    "other": ["tests"],
}
"""The paths of the tests with the mark `long` and without the mark `docker`."""
DOCKER_SHARDS = {
    "docker": ["tests"],
    "docker-setup": ["tests/features/setup"],
}
"""The paths of the tests with the mark `docker`. These shards are separate, because CI's container has no Docker."""
PROGRAM_SHARDS = {
    "mutants": ["-m", "tests.faults.mutation"],
    "oldest-libraries": ["-m", "tests.packaging.pythons", "--only-oldest", ".venv/bin/python"],
}
"""Python's arguments for the checks that are programs instead of tests."""
NAMES = (*LONG_SHARDS, *DOCKER_SHARDS, *PROGRAM_SHARDS)


def list_python_arguments(name, workers):
    """Returns the arguments with which Python runs a shard."""
    if name in PROGRAM_SHARDS:
        return PROGRAM_SHARDS[name]
    # A small machine is too slow for the containers of several tests at once.
    processes = 0 if name in DOCKER_SHARDS else workers
    return ["-m", "pytest", "-n", str(processes), "--dist", "loadgroup", "--durations", "10", *select_tests(name)]


def select_tests(name):
    """Returns the arguments with which pytest selects the tests of a shard."""
    shards, marks = (DOCKER_SHARDS, "docker") if name in DOCKER_SHARDS else (LONG_SHARDS, "long and not docker")
    other_paths = [PurePosixPath(path) for other, paths in shards.items() if other != name for path in paths]
    ignored = [path for path in other_paths if any(path.is_relative_to(own) for own in shards[name])]
    return ["-m", marks, *(f"--ignore={path}" for path in ignored), *shards[name]]
