"""Keeps a few time series of a broker for the console: one day at a resolution of a minute, and one week at a
resolution of 15 minutes.

Each broker records only its own values, from counters and samples that exist anyway. `admin/series.py` combines the
values of all brokers. The series are saved in a file, but nothing waits for that file: reads are served from memory.
Apache Kafka has no counterpart.

Start with `recorder.py`, which takes the samples. `period_values.py` defines what is stored.
"""
