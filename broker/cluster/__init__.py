"""A broker's membership in the cluster: its registration, and its requests to the active controller. Read
`registration.py` first.

`channel.py` finds the active controller, in this process or on another node. Client requests are forwarded in
envelopes, with the client's identity. All requests between nodes go through `broker/network/peer.py`.
"""
