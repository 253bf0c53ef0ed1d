"""`barnabas cluster grow`: connects to the cluster, and runs the steps in `commands/setup/grow.py`."""

from __future__ import annotations

import argparse
from functools import partial

from commands.arguments import client_of
from commands.client.operations.monitor import wait
from commands.setup.grow import grow
from commands.setup.installation import Installation
from commands.setup.members import connect_as_admin
from common.exits import OK


def run(options: argparse.Namespace) -> int:
    with connect_as_admin(Installation(options.dir)) if options.dir else client_of(options) as client:
        grow(client, options, partial(wait, client))
    return OK
