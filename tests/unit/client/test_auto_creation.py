"""The wait for a topic that the cluster creates at its first use."""

from types import SimpleNamespace

import pytest

from client import topics
from client.errors import RefusedError
from protocol.errors import ErrorCode
from protocol.messages.metadata import MetadataResponse


def slow_client(monkeypatch, unknown_count):
    """Each response takes longer than the whole wait."""
    requests = []
    clock = SimpleNamespace(monotonic=lambda: len(requests) * 2 * topics.CREATION_S, sleep=lambda _: None)
    monkeypatch.setattr(topics, "time", clock)

    def ask(request, _):
        requests.append(request)
        code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if len(requests) <= unknown_count else ErrorCode.NONE
        partitions = [MetadataResponse.MetadataResponsePartition()]
        return MetadataResponse(topics=[MetadataResponse.MetadataResponseTopic(error_code=code, partitions=partitions)])

    return SimpleNamespace(ask=ask, retry=lambda attempt: attempt())


def test_slow_responses_do_not_use_up_the_wait(monkeypatch):
    assert topics.partitions_to_write(slow_client(monkeypatch, 3), "orders") == (1, True)


def test_the_wait_ends(monkeypatch):
    with pytest.raises(RefusedError):
        topics.partitions_to_write(slow_client(monkeypatch, 4), "orders")
