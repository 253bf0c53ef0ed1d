"""The command of the watcher's container: runs `barnabas doctor` with the nodes' login and the Secret's receivers."""

from __future__ import annotations

import os
import sys
from pathlib import Path

from pod import read_settings
from properties import client_properties, read_password, write_properties

RECEIVERS = Path("/etc/barnabas/receivers")
KEYS = {"webhook", "ping"}


def main() -> None:
    keys = sorted(each.name for each in RECEIVERS.iterdir() if not each.name.startswith(".."))
    # Nobody would notice that a misspelt receiver gets nothing.
    if not keys or not KEYS.issuperset(keys):
        found = ", ".join(keys) or "none"
        sys.exit(f"watch.secretName: the Secret's keys must be webhook, ping or both, but it has {found}")
    settings = read_settings()
    write_properties("client.properties", client_properties(settings, read_password(settings)))
    receivers = [f"--{key}-file={RECEIVERS / key}" for key in keys]
    os.execvp("barnabas", ["barnabas", "doctor", "--watch", "--table", *receivers, *sys.argv[1:]])


if __name__ == "__main__":
    main()
