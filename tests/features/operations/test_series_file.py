"""The file of the time series delays neither the start, nor a client, nor the stop."""

import sys

import pytest

from tests.support.launcher import BARNABAS
from tests.support.librdkafka import create_topic, produce
from tests.support.node import BarnabasNode
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

HANGING = """
import os, runpy, threading
from broker.series.series_file import SeriesFile

SeriesFile.write = lambda *_: (os.write(2, b"the write hangs\\n"), threading.Event().wait())
runpy.run_module("barnabas", run_name="__main__")
"""


class HangingNode(BarnabasNode):
    def command(self):
        return [sys.executable, "-c", HANGING, *super().command()[len(BARNABAS) :]]


def test_a_node_serves_and_stops_while_the_write_never_returns(tmp_path):
    node = HangingNode(tmp_path)
    try:
        node.start()
        wait_until(lambda: "the write hangs" in node.log_text())
        create_topic(node.bootstrap, "orders")
        produce(node.bootstrap, "orders", [b"value"])
        assert node.stop() == 0
    finally:
        node.kill()
