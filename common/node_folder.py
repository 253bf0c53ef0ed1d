"""The paths from `barnabas init` that other packages have to recognize."""

from typing import Final

SYSTEM_FOLDER: Final = "/etc/barnabas"
"""The folder of a node that systemd runs. `--dir` selects another."""
NODE_KEY_STORE: Final = "node.pem"
