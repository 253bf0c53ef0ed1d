"""The compaction metrics on the metrics page."""

from __future__ import annotations

from pathlib import Path

from broker.environment.compactors import CompactorDiedError
from broker.web.metrics.node_samples import cleaner_samples
from broker.web.metrics.page import Samples
from tests.support.metrics_page import samples_of
from tests.support.waiting import until
from tests.unit.broker.mini_node import connected
from tests.unit.broker.replication.compaction.cleaning import COMPACTED, Cleaning, cleaning, fill, replica_of


def told(cleans: Cleaning) -> dict[str, float]:
    """The metrics by the ends of their names, and those of a log directory by its name too."""
    samples = Samples()
    cleaner_samples(cleans.cleaner, cleans.node.directories.directories, samples, cleans.clock.wall_ms())
    return {
        "".join((each.name.split("_", 3)[3], *(Path(path).name for path in each.labels.values()))): each.value
        for each in samples_of(b"".join(samples.blocks()))
    }


async def test_a_pass_and_a_log_that_cannot_be_compacted(tmp_path: Path) -> None:
    async with cleaning(tmp_path) as cleans, connected(cleans.node) as client:
        assert told(cleans) == {}, "there is no cleaner yet"
        for topic in ("good", "bad"):
            await cleans.node.create_topic(topic, configs=COMPACTED)
            await fill(client, topic)
        cleans.compactors.failures["bad"] = CompactorDiedError("it was killed")
        cleans.cleaner.start()
        await cleans.until_done("good")
        await until(lambda: cleans.cleaner.uncleanable)
        await cleans.until_idle()
        log = replica_of(cleans.node, "bad").log
        waiting = log.size_bytes - log.active.size
        await until(lambda: told(cleans)["uncleanable_bytesdata-0"] == waiting)
        found = told(cleans)
        assert found["uncleanable_partitions_countdata-0"] == found["deadthreadcount"] == 1
        assert 5 < found["cleaner_recopy_percent"] < 50
        assert found["max_clean_time_secs"] == found["max_compaction_delay_secs"] == 0
        cleans.clock.ahead_s += 100
        assert told(cleans)["time_since_last_run_ms"] > 99_000
