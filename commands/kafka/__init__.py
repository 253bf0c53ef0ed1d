"""Kafka's command line tools under Kafka's names, with the options that compose files, health checks and scripts use.

`barnabas kafka-topics ...` corresponds to `kafka-topics.sh ...`: scripts see the same options, output and exit codes,
without the cost of a JVM. The tools are thin callers of `client`. An unsupported option causes an error that names the
option. Start reading at `main`.

The tools keep Kafka's surprising exit codes: `kafka-console-producer` exits with 0 after a failed write unless you add
`--sync`, and `kafka-consumer-groups`, `kafka-share-groups`, `kafka-streams-groups`, `kafka-delete-records` and
`kafka-console-consumer` exit with 0 if the cluster rejects a request. Unlike Kafka's tool, our `kafka-console-producer`
can exit with 1 if the user has write access to no topic at all. If no broker responds, the tools give up after a
minute. The exceptions are `kafka-*-groups` (30 seconds) and `kafka-broker-api-versions` (immediately).
"""
