"""Counts each user's clicks per hour, exactly once: `python job.py VERSION`.

The version names the group and the output topic. So a new version has no state, and reads all clicks from the start.
"""

import os
import sys
from datetime import timedelta

from quixstreams import Application
from quixstreams.dataframe.windows import Count


def build_job(bootstrap_servers: str, version: str) -> Application:
    app = Application(
        bootstrap_servers,
        consumer_group=f"click-counts-{version}",
        auto_offset_reset="earliest",
        processing_guarantee="exactly-once",
        commit_interval=1.0,
    )
    clicks = app.dataframe(app.topic("clicks", key_deserializer="str"))
    hours = clicks.tumbling_window(timedelta(hours=1), grace_ms=timedelta(minutes=5))
    # An hour also ends for a user who has stopped clicking, once other users' clicks in the partition are later.
    counts = hours.agg(clicks=Count()).final(closing_strategy="partition")
    # The default time is the window's start. A snapshot as of that time would include the clicks of the next hour.
    counts = counts.set_timestamp(lambda window, key, timestamp, headers: window["end"])
    counts.to_topic(app.topic(f"click-counts.{version}", key_serializer="str"))
    return app


if __name__ == "__main__":
    build_job(os.environ.get("BARNABAS_BOOTSTRAP_SERVER", "localhost:9092"), sys.argv[1]).run()
