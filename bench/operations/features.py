"""The scenarios that take a time from `bench.queues`, `bench.groups` and `bench.tiering`."""

from __future__ import annotations

import argparse
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from itertools import count

from bench import groups, queues, tiering
from bench.client import Client
from bench.operations.subject import Stopwatch, Subject, Turns, WrongResultError
from bench.pages import ROOT
from bench.servers import Barnabas, Kafka, wait_until_answering
from tests.support.tiering import aiven_settings, objects_in
from tests.support.waiting import wait_until


@contextmanager
def _running(subject: Subject, properties: Mapping[str, str]) -> Iterator[Barnabas | Kafka]:
    server = (Barnabas if subject.checkout else Kafka)(subject.directory, properties=properties)
    server.checkout = subject.checkout or ROOT
    try:
        wait_until_answering(server.start().bootstrap)
        yield server
    finally:
        server.kill()


def queue(subject: Subject) -> Turns:
    """A share group accepts each record of a topic once. It needs Java."""
    load = queues.LOADS[0]._replace(records=subject.scaled(queues.LOADS[0].records))
    with _running(subject, queues.PROPERTIES) as server, closing(Client(subject.directory)) as client:
        queues.fill(client, server, load, "queue")
        for turn in count():
            rate = queues.one_round(client, server, load, "queue", f"workers-{turn}").rate
            yield {f"consume a queue of {load.records:,} records": load.records / rate / 1000}


def group(subject: Subject) -> Turns:
    """A large consumer group becomes stable after a tenth of its members have restarted."""
    members, row = subject.scaled(1000, minimum=10), "members restart"
    # The members run in this process, and cannot pause for another server's turn. So all rounds run at once.
    measured = groups.measure_on(subject.kind, "consumer", members, subject.rounds, [row], subject.checkout or ROOT)
    for figures in measured[row]:
        yield {f"restart {members // 10:,} of a group's {members:,} members": figures.stable}


def tiered(subject: Subject) -> Turns:
    """Uploading segments to a folder store, and reading them from there. It needs Java."""
    segments, segment_mb, store = 8, subject.scaled(64), subject.directory / "objects"
    with _running(subject, aiven_settings(store)) as server:
        benchmark = tiering.Benchmark(server, argparse.Namespace())
        with benchmark.connection.socket:
            for turn in count():
                watch, topic = Stopwatch(), f"tiered-{turn}"
                records = benchmark.fill(topic, segments, segment_mb << 20)
                with watch.measure(f"upload {segments * segment_mb:,} MiB to tiered storage"):
                    benchmark.copy(topic, records)
                if (uploaded := len(objects_in(store, f"{topic}-*/*/*.log"))) != segments:
                    raise WrongResultError(f"the store has {uploaded} segments of {topic} instead of {segments}")
                benchmark.remove_local(topic, records)
                with watch.measure(f"read {segments * segment_mb:,} MiB from tiered storage"):
                    benchmark.read(topic, records)
                benchmark.command(f"topic delete {topic} --yes")
                wait_until(lambda: not objects_in(store, "*/*/*.log"), "the remote segments are deleted")
                yield watch.seconds
