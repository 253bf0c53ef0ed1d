"""Counts the fetches of each consumer, as a proxy in front of the node sees them."""

import time
from collections import Counter, defaultdict

from protocol.apis import request_header_version, response_header_version
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.header import RequestHeader, ResponseHeader
from protocol.schema import decode, decode_prefix
from tests.support.node_proxies import Side

FETCH = FetchRequest.SPEC.key
IDLE_FETCHES = 2
REPEATS_MAX = 20
"""A library may repeat a fetch after a timeout, or with a larger limit. One that is stuck does so without end."""


class LogFetches:
    """The fetches of one consumer from one log."""

    def __init__(self):
        self.offset = None
        self.with_records = Counter()
        """How many fetches at each offset were answered with batches."""
        self.idle_count = 0
        """How many of the latest fetches have waited, and returned no batches."""

    @property
    def is_idle(self):
        return self.idle_count >= IDLE_FETCHES

    @property
    def stuck_offset(self):
        return next((offset for offset, count in self.with_records.copy().items() if count > REPEATS_MAX), None)


class FetchCounts:
    def __init__(self):
        self.topic_names = {}
        """By topic id."""
        self.by_consumer = defaultdict(LogFetches)
        """By client id and topic."""

    def new_observer(self):
        return _Connection(self).observe


class _Connection:
    def __init__(self, counts):
        self._counts = counts
        self._logs = {}
        """A fetch session names only the logs whose offsets have changed."""
        self._pending = []

    def observe(self, frame, body):
        if frame.api_key == FETCH:
            (self._on_request if frame.side is Side.REQUEST else self._on_response)(frame.client_id, body)

    def _find(self, client_id, topic):
        name = topic.topic or self._counts.topic_names[topic.topic_id]
        return self._logs.setdefault(name, self._counts.by_consumer[client_id, name])

    def _on_request(self, client_id, body):
        version = int.from_bytes(body[2:4])
        _, position = decode_prefix(RequestHeader, request_header_version(FETCH, version), body, 0)
        request = decode(FetchRequest, version, body, position)
        for topic in request.topics:
            self._find(client_id, topic).offset = topic.partitions[0].fetch_offset
        self._pending.append((version, time.monotonic() + request.max_wait_ms / 2000))

    def _on_response(self, client_id, body):
        version, half_wait_end_s = self._pending.pop(0)
        _, position = decode_prefix(ResponseHeader, response_header_version(FETCH, version), body, 0)
        responses = decode(FetchResponse, version, body, position).responses
        with_records = [self._find(client_id, each) for each in responses if each.partitions[0].records]
        for log in with_records:
            log.with_records[log.offset] += 1
        is_idle = not with_records and time.monotonic() >= half_wait_end_s
        for log in self._logs.values():
            log.idle_count = log.idle_count + 1 if is_idle else 0
