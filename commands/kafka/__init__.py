"""Kafka's command line tools under Kafka's names, with the options that compose files, health checks and scripts use.

`barnabas kafka-topics ...` corresponds to `kafka-topics.sh ...`: scripts see the same options, output and exit codes,
without the cost of a JVM. The tools are thin callers of `client`. Unsupported options are rejected by name. Start
reading at `main`.
"""
