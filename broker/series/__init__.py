"""Keeps a few time series of a broker for the console: a day by the minute, and a week by the quarter of an hour.

Each broker records only its own share, from counters and samples that exist anyway, and `admin/series.py` combines the
shares. Reads are served from memory, and nothing waits for the file. Apache Kafka has no counterpart.

Start with `recorder.py`, which takes the samples. `period_values.py` defines what is stored.
"""
