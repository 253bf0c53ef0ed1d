"""Compares this checkout with the previous release: `python -m bench.release --help`."""
