"""Restores a cluster from its backup into log directories in Kafka's format. Start reading at `restoring.py`, which has
the steps in order.

Everything here works on `Files` and `ObjectStore`, and gets the time and its ids from the caller, so the simulator can
run it.

Restored nodes and those of the original or of another restore reject each other, and log why. Apache Kafka and Barnabas
0.1 make no such check. Controllers with a backup URL and no data create no new cluster if the URL has a backup or
cannot be read; they wait for a running one. A formatted node that is a broker and the only controller waits only if it
can read a backup with several brokers.
"""
