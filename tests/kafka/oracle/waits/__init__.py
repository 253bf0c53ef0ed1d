"""Apache Kafka and Barnabas get the same seeded requests, and must answer or hold the same ones.

The conformance tests compare answers, with short timeouts. They cannot see a request that is answered correctly, but
only when its timeout ends. Here every timeout is `NEVER_MS`, so a request is either answered or held.

    scenario.py     a cluster of either program, with its topics, groups and transactions, in three states
    requests.py     the random requests
    comparison.py   sends them to both, and finds the differences
    intended.py     the intended differences, which `docs/rules/differences.md` describes
"""
