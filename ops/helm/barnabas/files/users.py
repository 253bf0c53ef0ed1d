"""Creates the SCRAM users of the Secret, or sets their passwords. Other users are kept."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from pod import read_settings
from properties import NODE_USER, client_properties, read_password, write_properties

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
        action = "password" if each.name in listing.stdout.splitlines() else "create"
        subprocess.run(["barnabas", "user", action, f"--password-file={each}", "--", each.name], check=True)


if __name__ == "__main__":
    main()
