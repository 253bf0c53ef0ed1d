"""Eight client libraries read logs that have grown old. See README.md."""
