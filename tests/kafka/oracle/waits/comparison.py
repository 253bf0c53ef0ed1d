"""Sends requests to both programs, each on a connection of its own, and compares what happens to them.

A slow machine cannot cause a failure: before a difference is reported, the request gets `DEADLINE_S` to be answered.
"""

import select
from contextlib import ExitStack, closing

from tests.kafka.conformance.brokers import differences
from tests.kafka.conformance.client import Connection
from tests.kafka.conformance.inventory import codes
from tests.kafka.conformance.normalization import Normaliser
from tests.kafka.oracle.waits.intended import HELD, may_answer_later, may_answer_sooner, select_comparable
from tests.support.waiting import DEADLINE_S, Deadline

QUIET_S = 0.5


class Sent:
    def __init__(self, scenario, request):
        self.request = request
        self.answer = HELD
        self._scenario = scenario
        self._connection = Connection(scenario.client.port)
        self._correlation_id = self._connection.send(*request)

    def fileno(self):
        return self._connection.socket.fileno()

    def close(self):
        self._connection.close()

    def receive(self):
        api, version, _ = self.request
        answer = self._connection.receive(api, version, self._correlation_id)
        normaliser = Normaliser([node.port for node in self._scenario.cluster.nodes.values()])
        ((_, self.answer),) = normaliser.transcript([(api, select_comparable(self._scenario.state, api, answer))])


class Comparison:
    """The same requests at Apache Kafka and Barnabas. `choose` returns them for a scenario."""

    def __init__(self, scenarios, choose):
        self._state = scenarios[0].state
        self._stack = ExitStack()
        sides = [[self._stack.enter_context(closing(Sent(side, each))) for each in choose(side)] for side in scenarios]
        self.pairs = list(zip(*sides, strict=True))

    def close(self):
        self._stack.close()

    def count_held(self):
        return sum(kafka.answer is HELD and ours.answer is HELD for kafka, ours in self.pairs)

    def receive(self):
        """Receives answers until none has arrived for a while."""
        while ready := select.select([it for pair in self.pairs for it in pair if it.answer is HELD], [], [], QUIET_S)[
            0
        ]:
            for each in ready:
                each.receive()

    def list_differences(self, deadline_s=DEADLINE_S, *, only_error_codes=False):
        deadline = Deadline(deadline_s)
        self.receive()
        while self._list_different_waits() and not deadline.has_passed:
            self.receive()
        found = self._list_different_waits()
        for kafka, ours in self.pairs:
            if HELD not in (answers := [kafka.answer, ours.answer]):
                compared = [sorted(codes(each)) for each in answers] if only_error_codes else answers
                found += [
                    f"{ours.request}\n  {where}: Apache Kafka has {expected!r:.200}, Barnabas {actual!r:.200}"
                    for where, expected, actual in differences(*compared)
                ]
        return [f"{self._state.value}: {each}" for each in found]

    def _list_different_waits(self):
        return [
            f"only {'Barnabas' if ours.answer is HELD else 'Apache Kafka'} holds {ours.request}"
            for kafka, ours in self.pairs
            if (kafka.answer is HELD) != (ours.answer is HELD)
            and not (may_answer_later if ours.answer is HELD else may_answer_sooner)(self._state, ours.request)
        ]
