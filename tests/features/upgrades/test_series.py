"""The console's history that a release has stored is read whole."""

from pathlib import Path

import pytest

from broker.environment.time_slicing import run_to_completion
from broker.series.history import SeriesHistory
from broker.series.query import read_series
from broker.series.series_file import SeriesFile, restore_entries
from protocol.extensions.files import TIME_SERIES
from protocol.extensions.series_call import MINUTES, QUARTERS, ReadSeries
from storage.files import DiskFiles
from tests.features.upgrades.history import CODECS
from tests.support.archives import unpack

MINUTE_MS = 60_000


def load_history(data):
    """Reads the file without a node, which would show only the last week."""
    ids = dict(line.partition("=")[::2] for line in (data / "meta.properties").read_text().splitlines())
    file = SeriesFile(DiskFiles(), str(data / TIME_SERIES), f"{ids['cluster.id']} {ids['node.id']}", MINUTE_MS)
    history = SeriesHistory(MINUTE_MS)
    for batch in file.read_batches():
        restore_entries(history, batch)
    history.open_minute = history.catalog.starts_ms[-1] // MINUTE_MS + QUARTERS
    return history


# The first run of 3a20248 ended within `LOAD_DELAY_S`, so it stored nothing.
@pytest.mark.parametrize(("release", "starts"), [("327f187", 2), ("ba9a032", 2), ("3a20248", 1), ("70ab6ff", 2)])
def test_it_has_the_starts_and_the_written_records(tmp_path, release, starts):
    unpack(Path(__file__).with_name(f"{release}.tar.xz"), tmp_path)
    history = load_history(tmp_path / "clean")
    for resolution in (MINUTES, QUARTERS):
        for topic in CODECS:
            call = ReadSeries(resolution=resolution, count=30, with_topics=True, name=topic)
            reply = run_to_completion(read_series(history, call, lambda *_: True, history.open_minute * MINUTE_MS))
            assert len(reply.starts_ms) == starts
            assert sum(each.topics.records_written for each in reply.points if each.topics) == 40
