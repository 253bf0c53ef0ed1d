"""Old garbage is collected, and old live objects are scanned at most once."""

from __future__ import annotations

import gc
import sys
import weakref
from collections.abc import AsyncIterator

import pytest

from broker.environment import gc_scheduler
from broker.environment.gc_marking import collect_in_steps
from broker.environment.gc_scheduler import GcScheduler
from protocol.records.walk import NATIVE
from tests.support.needs import needs
from tests.support.waiting import until

pytestmark = pytest.mark.extended


class Node:
    """One of two objects that refer to each other."""

    def __init__(self) -> None:
        self.other: Node | None = None


def ring() -> Node:
    one, two = Node(), Node()
    one.other, two.other = two, one
    return one


@pytest.fixture
async def collection() -> AsyncIterator[GcScheduler]:
    thresholds = gc.get_threshold()
    gc.freeze()
    running = GcScheduler()
    running.start()
    yield running
    gc.callbacks.remove(running._on_collection)
    gc.unfreeze()
    gc.collect()
    gc.freeze()  # Otherwise each later collection in this worker would visit all collected tests.
    gc.set_threshold(*thresholds)


@pytest.mark.usefixtures("collection")
@pytest.mark.parametrize("generation", [0, 1])  # Python's own collections are of either, depending on its version.
async def test_old_garbage_is_collected(generation: int) -> None:
    kept = ring()
    gc.collect(generation)
    old = weakref.ref(kept)
    del kept
    await until(lambda: old() is None)


@pytest.mark.usefixtures("collection")
async def test_many_old_objects_are_scanned_only_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(gc_scheduler, "OLD", 1000)
    before = gc.get_freeze_count()
    kept = [ring() for _ in range(1000)]
    gc.collect(0)
    await until(lambda: gc.get_freeze_count() >= before + 2000)
    assert len(gc.get_objects(generation=2)) < 1000
    assert kept


async def left_alone(collection: GcScheduler, monkeypatch: pytest.MonkeyPatch) -> weakref.ref[Node]:
    """Returns garbage that the collector does not scan."""
    monkeypatch.setattr(gc_scheduler, "OLD", 0)
    kept, before = ring(), gc.get_freeze_count()
    frozen = weakref.ref(kept)
    gc.collect(0)
    await until(lambda: gc.get_freeze_count() > before)
    del kept
    gc.collect()
    assert frozen() is not None
    return frozen


@pytest.mark.parametrize("name", ["MUCH", "TOO_MUCH"])
async def test_a_full_collection_finds_the_rest_once_memory_has_grown(
    collection: GcScheduler, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    frozen = await left_alone(collection, monkeypatch)
    look = collection._collect_periodically if name == "MUCH" else collection._collect_old
    collection._known = 0
    monkeypatch.setattr(gc_scheduler, name, 2 * gc_scheduler.blocks_in_use())
    look()
    assert frozen() is not None and not collection.is_collecting_all
    monkeypatch.setattr(gc_scheduler, name, 10)
    look()
    await until(lambda: not collection.is_collecting_all)
    assert frozen() is None


async def test_short_lived_objects_trigger_no_full_collection(
    collection: GcScheduler, monkeypatch: pytest.MonkeyPatch
) -> None:
    frozen = await left_alone(collection, monkeypatch)
    monkeypatch.setattr(gc_scheduler, "TOO_MUCH", 10_000)
    collection._known = gc_scheduler.blocks_in_use()
    for _ in range(20):
        some = [[each] for each in range(5_000)]
        collection._collect_old()
        assert gc.get_freeze_count() > len(some)
        del some
    assert frozen() is not None and not collection.is_collecting_all


@pytest.mark.usefixtures("collection")
async def test_a_full_collection_scans_only_what_its_steps_have_not_reached(monkeypatch: pytest.MonkeyPatch) -> None:
    needs(NATIVE, "the C extension (ops/build_native.py)")
    reached, missed = [[[]] for _ in range(30_000)], ring()
    garbage = weakref.ref(ring())
    scanned: set[int] = set()
    collect = gc.collect

    def collecting() -> None:
        scanned.update(map(id, gc.get_objects()))
        collect()

    monkeypatch.setattr(gc, "collect", collecting)
    moved = [reached.pop() for _ in collect_in_steps([reached])]
    assert len(moved) > 3 and gc.isenabled()
    assert garbage() is None
    assert id(missed) in scanned and scanned.isdisjoint(map(id, reached))
    assert missed.other.other is missed and all(each == [[]] for each in (*moved, *reached))


def test_no_other_code_runs_while_objects_are_listed() -> None:
    """Threads change between calls. A second reference then breaks `tuple(generator)` in the other thread."""
    watched: list[object] = []
    counts = set()
    sys.setprofile(lambda *_: counts.add(sys.getrefcount(watched)))
    try:
        found = gc_scheduler.count_objects()
    finally:
        sys.setprofile(None)
    assert found > 0 and len(counts) == 1
