"""GSSAPI with a KDC of its own: `make kerberos`, where MIT Kerberos and the extra `gssapi` are installed."""
