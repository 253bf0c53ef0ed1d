"""Dead letter topics: checking that they work, reading them, and replaying their records.

A *dead letter* is a record in a dead letter topic. Its *source* is the partition of the *original* record, which an
application could not process. To *replay* a letter is to write that record to its source again, and a letter is
*pending* until then.

Brokers write the dead letters of share groups (`letters.py`), and frameworks such as Spring write their own
(`headers.py`). Start with `replay.py`, which serves both.
"""
