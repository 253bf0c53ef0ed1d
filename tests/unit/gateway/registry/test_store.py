"""The reader of `_schemas` reports a problem from its first failed fetch until its next successful one."""

import threading

from client.errors import check
from gateway.registry.cluster.store import Store
from gateway.registry.state.records import Config
from gateway.registry.state.state import State
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.records.fetched import Fetched
from tests.support.waiting import DEADLINE_S

WORKS, DENIED = ErrorCode.NONE, ErrorCode.TOPIC_AUTHORIZATION_FAILED


class EmptyTopic:
    """It can always be described. Its fetches end with `codes`, and then it stops the store."""

    def __init__(self, *codes):
        self.codes = list(codes)
        self.store = Store(self, lambda: State(Config(compatibility_level="NONE")), lambda: None)
        self.fetches = []
        self.closed = threading.Event()

    def open(self):
        return "cluster", "topic"

    def offset(self, _):
        return 0

    def end(self):
        return 0

    def fetch(self, offset, may_wait):
        self.fetches.append(("healthy" if self.store.problem is None else "failing", may_wait))
        code = self.codes.pop(0)
        if not self.codes:
            self.store.stop()
        check(code, operation="read", topic="_schemas")
        return Fetched(TopicPartition("_schemas", 0), offset, b"")

    def close(self):
        self.closed.set()


def test_a_registry_that_may_describe_its_topic_but_not_read_it_is_not_healthy_between_attempts(caplog):
    topic = EmptyTopic(WORKS, DENIED, DENIED, DENIED, WORKS, WORKS)
    topic.store.start()
    assert topic.closed.wait(DEADLINE_S)
    assert topic.fetches == [("healthy", True)] * 2 + [("failing", False)] * 3 + [("healthy", True)]
    assert caplog.text.count("the registry cannot read its topic") == 1
