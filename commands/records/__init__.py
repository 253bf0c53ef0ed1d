"""Moves records between a cluster and files or pipes: text formats, and the producers and consumers."""
