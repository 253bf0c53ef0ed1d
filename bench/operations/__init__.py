"""How long whole operations take, such as a start, a compaction or a new replica. See bench/METHOD.md.

A *scenario* is a generator. It starts the nodes of one server, and then measures one round each time it is advanced,
which yields the seconds of its *rows*. So several servers can take turns. Closing the generator stops the nodes.
"""
