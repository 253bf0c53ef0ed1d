"""An exhaustive exploration of leader elections: the real controller logic against a model of the replicas' logs.

`controller.py` runs the controller on the metadata of one partition, `model.py` has the events, `invariants.py` the
rules, and `search.py` tries all event sequences, breadth-first. `longest_log.py` explores the brokers that report their
logs. The tests run small depths. For large ones:

    .venv/bin/python -m tests.faults.elections                           # some minutes
    .venv/bin/python -m tests.faults.elections --brokers 3 --depth 5
"""
