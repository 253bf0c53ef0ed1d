"""Jobs for test_store_clients.py. The I/O process imports this module, so it imports little."""

import os
import time
from dataclasses import dataclass


@dataclass
class ReadFiles:
    padding: bytes = b""

    def run(self, store, files):
        return os.getpid(), [file.pread(10, 0) for file in files], self.padding


class WaitForByte:
    """Creates an object to say that it runs, and then waits until its file has content."""

    def __init__(self, key):
        self.key = key

    def run(self, store, files):
        store.put(self.key, [])
        while not files[0].pread(1, 0):
            time.sleep(0.005)
        return self.key


class Bug:
    def run(self, store, files):
        return {}["missing"]


class UnpicklableResult:
    def run(self, store, files):
        return lambda: None
