"""`barnabas cluster add-controller`: makes a controller a voter.

If the controller was a voter before it lost its disk, its old entry in the voter set is replaced.
"""

from __future__ import annotations

import argparse
import sys

from admin.node_file import Controller
from admin.vote_advice import describe_new_vote
from admin.votes import VoterStatus, give_vote, votes_of
from client.broker_hosts import ask_hosts
from client.errors import ClientError
from commands.arguments import output_format
from commands.client.operations.votes import COLUMNS, client_of_quorum, is_generated, row
from commands.connecting.connection import node_file
from commands.terminal.questions import confirm
from commands.terminal.rows import show, warn
from common.exits import OK
from common.listing import some_of


def run(options: argparse.Namespace) -> int:
    with client_of_quorum(options) as client:
        votes = votes_of(client)
        own = _local_controller(options)
        is_seated = own is not None and votes.voters.get(own.id) == own.seat
        is_meant = options.controller is not None or not votes.back
        if own is not None and is_seated and is_meant:
            print(f"Controller {own.id} is already a voter.", file=sys.stderr)
            if votes.silent:
                warn(f"controller {some_of(sorted(votes.silent))} is down")
            return OK
        if own is None and options.controller not in (None, *votes.voters) and is_generated(client):
            hosts = {} if client.of_controllers else ask_hosts(client)
            advice = describe_new_vote(options.controller, hosts, is_generated=True)
            raise ClientError(f"To give node {options.controller} a vote, {advice}")
        new = found(votes, options.controller) if own is None or is_seated else own
        rows = [row(new, "given")]
        old = votes.voters.get(new.id)
        if old is not None:
            votes.check_majority(without=new.id)
            rows.insert(0, row(votes.controller(old), "taken away"))
        show(rows, COLUMNS, output_format(options))
        if options.dry_run:
            return OK
        sys.stdout.flush()
        lost = "" if old is None else ", and remove that of its lost directory"
        confirm(f"Give controller {new.id} a vote{lost}?", options.yes)
        give_vote(client, new)
    return OK


def _local_controller(options: argparse.Namespace) -> Controller | None:
    """Returns the controller to add, as described by the server.properties given with --command-config.

    In these cases the result is None, and the command uses the file only to log in:

    - The file does not configure a controller.
    - The configured controller has no formatted log directory.
    - The command line names a different controller.
    """
    node = None if options.command_config is None else node_file(options.command_config)
    if node is None:
        return None
    try:
        own = node.controller()
    except ClientError:
        return None
    return own if options.controller in (None, own.id) else None


def found(votes: VoterStatus, wanted: int | None) -> Controller:
    """Finds the controller that has lost its disk and is now running with a new directory id.

    If `wanted` is given, only that node id is considered. Raises ClientError unless exactly one controller matches.
    """
    back = [each for each in votes.back if wanted in (None, each.id)]
    if len(back) == 1:
        return votes.controller(back[0])
    if back:
        raise ClientError(f"Controllers {some_of(each.id for each in back)} have lost their disks: name one of them")
    if wanted is not None and wanted not in votes.voters:
        raise ClientError(
            f"Controller {wanted} is not a voter, so the cluster does not know its address: run this on its host, with "
            "its own file as --command-config. Its process.roles must include controller"
        )
    away = sorted(votes.silent if wanted is None else votes.silent & {wanted})
    if away:
        raise ClientError(
            f"Controller {some_of(away)} is down. If its disk is lost, format the new one (`barnabas format -t "
            "CLUSTER_ID -c FILE --no-initial-controllers`), start it, and run this again"
        )
    raise ClientError("No controller has lost its vote with its disk")
