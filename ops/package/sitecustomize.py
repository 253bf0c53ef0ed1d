"""Makes the package's OpenSSL trust the machine's CAs. By default it looks only in its own folder."""

import os

BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian, Ubuntu, Arch
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # Red Hat, Fedora, Amazon Linux
    "/etc/ssl/ca-bundle.pem",  # SUSE
    "/etc/ssl/cert.pem",
)
FOLDER = "/etc/ssl/certs"

if bundle := next(filter(os.path.isfile, BUNDLES), None):
    os.environ.setdefault("SSL_CERT_FILE", bundle)
if os.path.isdir(FOLDER):
    os.environ.setdefault("SSL_CERT_DIR", FOLDER)
