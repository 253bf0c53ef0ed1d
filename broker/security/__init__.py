"""Authentication, authorization and quotas. Read `listener_security.py` first, and `authorizer.py` for ACLs.

    listener_security.py   the TLS and SASL requirements of one listener
    login.py               SASL authentication; mechanisms.py has the mechanisms, protocol/sasl their messages
    authorizer.py          ACLs; required_acls.py checks the ACLs that apply to a whole request
    quotas/                client quotas

`broker/node/node_security.py` builds these from the configuration, and reloads certificates without closing
connections. SCRAM users and delegation tokens are metadata, so authentication reads this node's metadata image. OAuth
signing keys are loaded on a thread, and outgoing Kerberos logins are prepared on a thread. `credentials/` authenticates
outgoing connections.

Some authorization denials are harmless, and others can break an application. `denials.py` picks out the harmful
denials, and `broker/environment/refusals.py` detects when they repeat. `broker/node/refusal_monitor.py` drops the
denials whose cause has been fixed, and `admin/diagnosis/grants.py` builds the ACL commands that would fix the remaining
ones.

A broker's request handlers write to the audit log with `AuditLog` of `audit.py`. For controller requests,
`broker/controller/audited_changes.py` writes the entries. `audit_history.py` keeps them, and `audit_persister.py` saves
them. When access is revoked, `broker/network/server/revocation.py` closes connections,
`broker/controller/scram_users.py` removes tokens, and `gateway/http/logins.py` checks logins again.
"""
