"""Corrects the paths that are compiled into the package's Python.

OpenSSL would trust only the CAs in its own folder, and `zoneinfo` would look only below the default prefix.
"""

import os
import sys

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

# An inherited path may be that of another release, which can be deleted while this process runs.
zone_folders = [*os.environ.get("PYTHONTZPATH", "").split(os.pathsep), os.path.join(sys.prefix, "share", "zoneinfo")]
os.environ["PYTHONTZPATH"] = os.pathsep.join(dict.fromkeys(filter(None, zone_folders)))
