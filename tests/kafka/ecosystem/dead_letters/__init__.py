"""`topic replay` with the dead letters of the real frameworks."""
