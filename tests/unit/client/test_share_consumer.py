"""A member of a share group reports why it gets no records."""

from unittest import mock

import pytest

from client.errors import RefusedError
from client.share_consumer import ShareConsumer
from protocol.errors import ErrorCode


@pytest.mark.parametrize(("code", "count"), [(ErrorCode.KAFKA_STORAGE_ERROR, 1), (ErrorCode.NOT_LEADER_OR_FOLLOWER, 0)])
def test_a_storage_error_between_empty_responses_is_reported(code, count):
    reported = []
    consumer = ShareConsumer(mock.Mock(), "workers", ["jobs"], reported.append, clock=lambda: 0.0)
    with mock.patch.multiple(consumer, _heartbeat=mock.Mock(), _fetch=mock.Mock(side_effect=[[], RefusedError(code)])):
        assert consumer.poll(0, 1) == consumer.poll(0, 1) == []
    assert len(reported) == count
