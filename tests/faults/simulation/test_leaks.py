"""The load of the churn benchmark leaves nothing behind on a node: no object, no entry and no reference cycle."""

from __future__ import annotations

import asyncio
import functools
import gc
import logging
import sys
import types
from collections import Counter, deque

import pytest

from bench.churn_load import EXPIRY_S, SETTINGS, ChurnLoad
from broker.coordinator.transactions import transaction_records
from broker.environment.local_compactor import LocalCompactor
from broker.series import history
from tests.faults.simulation.loop import VirtualLoop
from tests.faults.simulation.network import Network
from tests.support.memory_files import MemoryFile, MemoryFiles
from tests.support.virtual_cluster import PORT, VirtualCluster

pytestmark = pytest.mark.extended

ROUNDS = 16
PACKAGES = "broker.", "storage.", "raft."
CACHE = type(functools.cache(len))
NOT_OF_THE_NODE = (
    type,
    types.ModuleType,
    VirtualLoop,
    Network,
    MemoryFiles,
    MemoryFile,
    logging.Logger,
    logging.Manager,
    LocalCompactor,
)


def count_reachable(root: object) -> Counter[str]:
    """Counts the objects that the root refers to, and the entries of containers, by the attribute that holds them."""
    counts: Counter[str] = Counter()
    seen, queue = {id(root)}, deque([(root, "node")])
    while queue:
        value, path = queue.popleft()
        if isinstance(value, dict | list | set | deque):
            counts[path] += len(value)
        children: list[tuple[object, str]]
        if isinstance(value, types.FunctionType):
            children = [(cell, path) for cell in value.__closure__ or ()]
        elif type(value).__module__.startswith(PACKAGES):
            counts[type(value).__name__] += 1
            slots = [name for base in type(value).__mro__ for name in getattr(base, "__slots__", ())]
            # A proxy without a dictionary would return that of its target, such as a simulated file.
            names = [*(vars(value) if type(value).__dictoffset__ else ()), *slots]
            children = [(getattr(value, name, None), f"{type(value).__name__}.{name}") for name in names]
            children += [(each, path) for each in gc.get_referents(value) if not isinstance(each, dict)]
            if isinstance(value, dict):
                children += [(each, path) for each in value.values()]
        else:
            children = [(each, path) for each in gc.get_referents(value)]
        for child, child_path in children:
            if id(child) not in seen and not isinstance(child, NOT_OF_THE_NODE):
                seen.add(id(child))
                queue.append((child, child_path))
    return counts


def count_cached() -> Counter[str]:
    modules = [module for name, module in sys.modules.items() if name.startswith(PACKAGES)]
    caches = [each for module in modules for each in vars(module).values() if isinstance(each, CACHE)]
    return Counter({each.__qualname__: each.cache_info().currsize for each in caches})


def count_cyclic_garbage() -> Counter[str]:
    """Counts the node's objects that only the garbage collector frees. A node collects old objects seldom."""
    gc.set_debug(gc.DEBUG_SAVEALL)
    try:
        gc.collect()
        kinds = [type(each) for each in gc.garbage]
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
    return Counter(kind.__name__ for kind in kinds if kind.__module__.startswith(PACKAGES))


def test_churn_leaves_nothing_behind(monkeypatch):
    monkeypatch.setattr("broker.metadata.topics_delta.DELETED_TOPICS_MAX", ROUNDS)  # The first run reaches this limit.
    for limit in ("TOPICS_MAX", "GROUPS_MAX"):  # It fills the time series too, which would otherwise take a week.
        monkeypatch.setattr(history, limit, ROUNDS // 4)
    monkeypatch.setattr(history, "POINTS_KEPT", dict.fromkeys(history.POINTS_KEPT, 1))
    for limit in ("ENTRIES_MAX", "ROUTINE_ENTRIES_MAX"):
        monkeypatch.setattr(f"broker.security.audit_history.{limit}", ROUNDS // 4)
    # These two caches have limits that a few rounds would not reach.
    monkeypatch.setattr("protocol.coordinator.partitioning.CACHED_IDS_MAX", 2)
    schemas = transaction_records._partitions_schema
    assert schemas.cache_info().maxsize is not None
    monkeypatch.setattr(transaction_records, "_partitions_schema", functools.lru_cache(2)(schemas.__wrapped__))
    cluster = VirtualCluster(1, SETTINGS)
    (machine,) = cluster.machines

    async def churn(load):
        await load.run(ROUNDS, 0.5)
        await asyncio.sleep(EXPIRY_S)
        assert machine.life is not None
        machine.life.tasks[:] = [each for each in machine.life.tasks if not each.done()]
        return count_reachable(machine.node) + count_cached()

    async def test():
        load = ChurnLoad(machine.host, PORT, cluster.clock.wall_ms)
        await load.prepare()
        await churn(load)  # The internal topics lose their first tombstones only in the next run.
        before = await churn(load)
        gc.collect()
        gc.disable()
        try:
            after = await churn(load)
            garbage = count_cyclic_garbage()
        finally:
            gc.enable()
        # Each variant of a round runs ROUNDS / 4 times.
        grown = {name: count for name, count in (after - before).items() if count >= ROUNDS // 4}
        assert not grown and not garbage, f"grown: {grown}, cyclic garbage: {dict(garbage)}"

    cluster.run(test)
