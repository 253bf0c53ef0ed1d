"""Every task of `python -m bench.aged` works on a small form of its data, and reads about what it needs."""

import shutil
import sys

import pytest

from bench.aged.__main__ import measure
from bench.aged.data import Sizes
from bench.aged.node import Node
from tests.support.needs import needs
from tests.support.node import ROOT


@pytest.mark.extended
def test_every_task_on_a_small_aged_node(tmp_path, monkeypatch):
    needs(sys.platform == "linux", "Linux")
    monkeypatch.setattr(Node, "deadline_s", 180)
    counts = {"small_segments": 100, "keys": 10_000, "producers": 1000, "epochs": 50, "groups": 10}
    sizes = Sizes(segment_bytes=8_000_000, index_interval_bytes=1, partitions=40, tiered_partitions=2, **counts)
    costs = measure(tmp_path, ROOT, sizes)
    shutil.rmtree(tmp_path)
    # The indexes of the 40 partitions have 59 MB, and those of their first segments 23 MB.
    assert 8 <= costs["replay of all partitions, sampled"].read_mb < 20
    assert costs["ten lookups by time in every partition"].read_mb < 20
    assert costs["retention of the full segments"].read_mb < 20
