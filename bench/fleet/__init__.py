"""Thousands of mostly idle clients on nodes from `barnabas init`: `make bench-fleet`."""
