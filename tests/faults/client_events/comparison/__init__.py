"""Runs the same applications against the previous release and the current code. README.md describes it."""
