"""Ordinary tasks on a node with the data of a year."""
