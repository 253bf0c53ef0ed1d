"""CPU time per request on one core, beside Apache Kafka: `python -m bench.capacity --help`."""
