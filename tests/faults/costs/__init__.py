"""Compares what ordinary workloads cost on the current code and on the previous release. See README.md."""
