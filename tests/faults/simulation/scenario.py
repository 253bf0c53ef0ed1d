"""The trace and the result of a seed that runs its own steps on a `VirtualCluster`, instead of those of `World`."""

import hashlib
import traceback

from tests.faults.simulation.world import Result


class Scenario:
    """A subclass has the steps in its coroutine `_main`."""

    def __init__(self, seed, cluster, log):
        self.seed, self.cluster, self.counts = seed, cluster, cluster.counts
        self._log = log
        self._violations = []
        self._hash = hashlib.blake2b(digest_size=8)

    def say(self, text):
        line = f"{self.cluster.loop.now - 1000:9.3f} {text}"
        self._hash.update(line.encode())
        if self._log is not None:
            self._log(line)

    def violation(self, text):
        self._violations.append(text)

    def run(self):
        violations, loop, machines = self._violations, self.cluster.loop, self.cluster.machines
        try:
            self.cluster.run(self._main)
        except AssertionError, TimeoutError:
            violations.append(traceback.format_exc(limit=-3))
        self.counts["power cuts that lost something"] = sum(each.lost_writes for each in machines)
        trace = self._hash.hexdigest()
        return Result(self.seed, trace, loop.now - 1000, loop.steps, violations, self.counts, len(machines))
