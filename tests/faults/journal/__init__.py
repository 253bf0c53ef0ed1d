"""Nodes with a journal through power failures: in virtual time, and on real file systems."""
