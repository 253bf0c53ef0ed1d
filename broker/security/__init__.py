"""Authentication, authorization and quotas. Read `listener_security.py` first, and `authorizer.py` for ACLs.

    listener_security.py   the TLS and SASL requirements of one listener
    login.py               SASL authentication; mechanisms.py has the mechanisms, protocol/sasl their messages
    authorizer.py          ACLs; required_acls.py checks those of whole requests
    quotas/                client quotas

`broker/node/node_security.py` builds these from the configuration, and reloads certificates without closing
connections. SCRAM users and delegation tokens are metadata, so authentication reads this node's image. Signing keys and
Kerberos use a thread. `credentials/` authenticates outgoing connections.
"""
