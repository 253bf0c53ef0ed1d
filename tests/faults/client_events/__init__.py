"""Eight client libraries meet ordinary events, and fare no worse than on Apache Kafka. See README.md."""
