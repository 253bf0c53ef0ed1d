"""A node's clock, randomness, files, threads and child processes, behind interfaces that tests can replace.

The package also has the basic tools that all other packages share: logging, counters, timeouts and time slicing. Read
`environment.py` first.
"""
