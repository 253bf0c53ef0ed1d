"""`barnabas service`: starts and stops the node and the watcher (`doctor --watch`). `init` or `join` has set up these
two services.
"""

from __future__ import annotations

import argparse
from contextlib import suppress

from broker.metadata.history_choice import HistoryChoice, read_choice
from client.addresses import Address
from commands.setup.host_checks import open_installation
from commands.setup.installation import Installation
from commands.setup.log_directories import check_can_start
from commands.setup.node_settings import CONTROLLER, load_config, read_spec
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import Plan, SetupError, say
from commands.setup.services import find_services
from common.process_layout import find_own_folder
from protocol.errors import DecodeError
from storage.files import DiskFiles


def run(options: argparse.Namespace) -> None:
    installation = open_installation(options.dir)
    installation.require_set_up()
    services = find_services(installation)
    if options.action == "status":
        for name, each in services._asdict().items():
            say(f"The {name} {'runs' if each.is_running() else 'is stopped'}. Its log: {each.log_hint}")
        if not services.node.is_running():
            raise SetupError(f"start the node with `{installation.format_command('service', 'start')}`")
        return
    plan = Plan()
    missing: list[str] = []
    choice = None
    if options.action == "stop":
        plan.add("Stop the watcher", services.watcher.stop)
    if options.action != "start":
        plan.add("Stop the node", services.node.stop)
    if options.action != "stop":
        setup = NodeSetup(plan, installation, read_spec(installation), installation.read_key_in_use())
        check_can_start(installation, setup.node)
        setup.plan_host()
        choice = _read_pending_choice(installation)

        def start() -> None:
            setup.start()
            missing.extend(setup.wait_unless_quorum_is_down(_list_awaited(choice)))

        plan.add("Start the node", start)
        if options.action == "restart":  # Until now it has run, to report a node that never becomes ready.
            plan.add("Stop the watcher", services.watcher.stop)
        setup.plan_watcher({})
        plan.after_failure = services.watcher.start
    if plan.execute(is_dry_run=options.dry_run) and missing:
        say(
            "The node is running, and will serve clients once a majority of the controllers is up. These do not "
            f"respond: {', '.join(missing)}."
        )
        if choice is not None and choice.awaited_id is not None:
            say(f"It continues with the history of node {choice.awaited_id}, so it also waits for that node.")


def _read_pending_choice(installation: Installation) -> HistoryChoice | None:
    with suppress(OSError, DecodeError):  # The node reports those itself.
        config = load_config(installation)
        return read_choice(DiskFiles(), find_own_folder(config.metadata_log_dir, config.node_id))
    return None


def _list_awaited(choice: HistoryChoice | None) -> list[str]:
    """Returns the address of the controller that this node must reach before it can start. The list has one item, or is
    empty.

    A node waits for a particular controller only after `barnabas keep-history`. The user runs that command when the
    nodes' metadata logs have diverged, and chooses the controller whose log is kept (`choice`). This node must then
    reach the chosen controller. A majority of the other controllers is not enough.
    """
    if choice is None or CONTROLLER not in choice.awaited_addresses:
        return []
    return [str(Address(*choice.awaited_addresses[CONTROLLER]))]
