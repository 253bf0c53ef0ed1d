"""A command whose response is lost repeats its request, and reports what has happened."""

from unittest import mock

import pytest

from client.connection import Connection
from tests.support.lines import run_line
from tests.support.node import running_node

pytestmark = pytest.mark.extended

CHANGES = {"CreateTopicsRequest", "CreatePartitionsRequest", "DeleteTopicsRequest"}


def run_with_lost_response(words, bootstrap):
    ask, lost = Connection.ask, []

    def lose_first(connection, request, *rest, **named):
        response = ask(connection, request, *rest, **named)
        if type(request).__name__ in CHANGES and not lost:
            lost.append(response)
            raise ConnectionResetError
        return response

    with mock.patch.object(Connection, "ask", lose_first):
        done = run_line(words, bootstrap)
    assert lost
    return done


def test_a_repeated_change_of_a_topic_succeeds_only_if_the_topic_is_as_requested(tmp_path):
    with running_node(tmp_path) as node:
        for words, code in (
            ("topic create orders -p 2 -c retention.ms=1000", 0),
            ("topic create orders -p 3", 1),
            ("topic create orders -p 2 -c retention.ms=2000", 1),
            ("topic alter orders --partitions 4", 0),
            ("topic alter orders --partitions 3", 1),
        ):
            done = run_with_lost_response(words, node.bootstrap)
            assert done.code == code, (words, done.errors)
        assert "already exists" in run_line("topic create orders -p 4", node.bootstrap).errors
        assert run_line("topic alter orders --partitions 4", node.bootstrap).code == 1
        assert run_with_lost_response("topic delete orders -y", node.bootstrap).code == 0
