"""Creates the SCRAM users of the Secret, or sets their passwords. Other users are kept."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from pod import read_settings
from properties import NODE_USER, Properties, client_properties, read_password, scram_login, write_properties

USERS = Path("/etc/barnabas/users")
TIMEOUT_MS = 240_000
"""The cluster may still be starting."""


def main() -> None:
    settings = read_settings()
    properties = client_properties(settings, read_password(settings)) | {"default.api.timeout.ms": TIMEOUT_MS}
    write_properties("client.properties", properties)
    files = sorted(each for each in USERS.iterdir() if not each.name.startswith(".."))
    if any(each.name == NODE_USER for each in files):
        sys.exit(f"auth.usersSecretName: the name {NODE_USER} is reserved for the nodes")
    listing = subprocess.run(
        ["barnabas", "user", "list", "-f", "{user}"], stdout=subprocess.PIPE, text=True, check=True
    )
    for each in files:
        exists = each.name in listing.stdout.splitlines()
        # Storing a password closes the user's connections, even if it is the same one.
        if not (exists and _can_log_in(each, properties)):
            action = "password" if exists else "create"
            subprocess.run(["barnabas", "user", action, f"--password-file={each}", "--", each.name], check=True)


def _can_log_in(user: Path, properties: Properties) -> bool:
    password = user.read_text(encoding="utf-8-sig", errors="replace").partition("\n")[0]
    file = write_properties("user.properties", properties | scram_login(user.name, password))
    # This request needs no ACL.
    command = ["barnabas", "kafka-broker-api-versions", "--command-config", str(file)]
    command += ["--bootstrap-server", os.environ["BARNABAS_BOOTSTRAP_SERVER"]]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


if __name__ == "__main__":
    main()
