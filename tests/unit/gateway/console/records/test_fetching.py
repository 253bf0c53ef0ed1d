"""A list's scan against scripted brokers."""

import pytest

from client.client import Client
from client.errors import ClientError
from gateway.console.records import reading
from gateway.console.records.cursor import Cursor, Direction, Span
from gateway.console.records.searching import Search
from protocol.messages.fetch import FetchRequest
from tests.unit.client.test_reader import A, Cluster


def test_a_list_fails_if_a_new_leader_truncates_records_that_were_scanned():
    cluster = Cluster()
    answer = cluster.brokers[1].answer

    def change_leader_after_a_fetch(request):
        response = answer(request)
        if isinstance(request, FetchRequest):
            cluster.leaders[A], cluster.epoch, cluster.end_of_first_epoch = 2, 1, 1
            cluster.values[A] = [b"a", b"new", b"newer"]
        return response

    cluster.brokers[1].answer = change_leader_after_a_fetch
    topic, cursor = reading.TopicState("t", "", [0], []), Cursor(Direction.FORWARDS, {0: Span(0, 3)})
    with (
        cluster.brokers[1].running(),
        cluster.brokers[2].running(),
        Client([cluster.address]) as client,
        pytest.raises(ClientError, match="A new leader has truncated t-0 to offset 1: read it again"),
    ):
        reading.read(client, topic, cursor, Search(), 10)
