"""`barnabas change-address`: changes the local node's host name or IP address, and the addresses at which it looks for
the other nodes.

The command needs no running cluster, since all addresses may have changed at once. The controllers find each other
through the addresses in their configuration files, and then update the addresses that the quorum has stored.
"""

from __future__ import annotations

import argparse
import socket

from client.addresses import Address
from commands.setup.host_checks import choose_bind_address, open_installation
from commands.setup.host_keys import HostKeys
from commands.setup.log_directories import check_can_start
from commands.setup.members import set_addresses
from commands.setup.node_settings import choose_ports, read_spec
from commands.setup.node_setup import NodeSetup, WantedFiles
from commands.setup.plan import Plan, SetupError, say


def run(options: argparse.Namespace) -> None:
    installation = open_installation(options.dir)
    installation.require_set_up()
    keys = HostKeys(installation)
    old_key = keys.choose()
    old = read_spec(installation)
    node = old._replace(host=options.host, bind_address=choose_bind_address(options.host))
    brokers = {*old_key.brokers} - {str(old.broker_address)}
    controllers = {*old_key.controllers} - {str(old.controller_address)}
    if options.nodes:
        others = [(_check_resolves(host), choose_ports(port) if port else node.ports) for host, port in options.nodes]
        brokers = {str(Address(host, ports.nodes)) for host, ports in others}
        controllers = {str(Address(host, ports.controller)) for host, ports in others}
    if node.is_controller:
        controllers.add(str(node.controller_address))
    else:
        controllers.discard(str(node.controller_address))
    key = set_addresses(old_key, {*brokers, node.broker_address}, controllers)
    setup = NodeSetup(Plan(), installation, node, key)
    check_can_start(installation, node)
    setup.plan_host()
    files = setup.plan_files(keys.installed, WantedFiles(forces_restart=key != old_key, forces_reminder=key != old_key))
    missing: list[str] = []
    setup.plan.add(f"Start node {node.id} at {node.host}", lambda: missing.extend(setup.start_before_others()))
    setup.plan_watcher(files.new_receivers)
    if not setup.plan.execute(is_dry_run=options.dry_run):
        return
    if missing:
        say(
            f"Node {node.id} has its new address. These controllers do not respond yet: {', '.join(missing)}.",
            "Run this command on their machines too. If these addresses are outdated, give the new ones with --nodes.",
        )
    else:
        say(
            f"Node {node.id} serves {Address(node.host, node.ports.clients)}.",
            "Run `barnabas client NAME` again, which writes the new addresses into an application's settings.",
            f"Save {installation.key} again, because it has the addresses too.",
        )


def _check_resolves(host: str) -> str:
    try:
        socket.getaddrinfo(host, None)
    except OSError as error:
        raise SetupError(f"--nodes: the name {host} does not resolve ({error.strerror})") from None
    return host
