"""The safety rules of the setup commands. The rules protect data, the quorum and cluster keys. Start with `host.py`.

A command gathers facts about its host and the cluster, passes them to these functions, and then plans its steps. The
functions read no file and send no request. So table-driven tests cover them, and `make mutants` checks those tests. A
function rejects a command by raising SetupError. An `Installation` argument only supplies the paths and commands for
error messages.
"""
