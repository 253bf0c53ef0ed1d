"""Writes clicks.parquet, with a day of made-up clicks in the order of their times."""

import random
from datetime import UTC, datetime, timedelta

import polars as pl

START = datetime(2026, 1, 1, tzinfo=UTC)
USERS = [f"user{number}" for number in range(12)]

draw = random.Random(1)
clicks = [
    {
        "user_id": draw.choice(USERS),
        "page": draw.choice(["/", "/cart"]),
        "clicked_at": START + timedelta(minutes=minute),
    }
    for minute in range(24 * 60)
]
pl.DataFrame(clicks).write_parquet("clicks.parquet")
