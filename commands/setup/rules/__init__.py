"""The decisions of the setup commands that protect data, votes and keys. Start with `host.py`.

A command gathers facts about its host and the cluster, passes them to these functions, and then plans its steps. The
functions read no file and send no request, so tables test them, and `make mutants` checks the tables. They refuse by
raising SetupError. An `Installation` gives them only the paths and commands for their messages.
"""
