"""Kafka's command line tools under Kafka's names, with the options that compose files, health checks and scripts use.

`barnabas kafka-topics ...` corresponds to `kafka-topics.sh ...`: scripts see the same options, output and exit codes,
without the cost of a JVM. The tools are thin callers of `client`. An unsupported option causes an error that names the
option. Start reading at `main`.

The tools keep Kafka's surprising exit codes:

- `kafka-console-producer` exits with 0 after a failed write, unless `--sync` is given. Our tool differs in one case: it
  can exit with 1 if the user has write access to no topic at all.
- `kafka-consumer-groups`, `kafka-share-groups`, `kafka-streams-groups`, `kafka-delete-records` and
  `kafka-console-consumer` exit with 0 if the cluster rejects a request.

If no broker responds, most tools give up after a minute. `kafka-*-groups` give up after 30 seconds, and
`kafka-broker-api-versions` gives up immediately.
"""
