"""A broker's membership in the cluster: its registration, and its requests to the active controller. Read
`registration.py` first.

`channel.py` finds the active controller, in this process or on another node. A client's request is forwarded to the
controller inside an Envelope request, which carries the client's identity. All requests between nodes go through
`broker/network/peer.py`.
"""
