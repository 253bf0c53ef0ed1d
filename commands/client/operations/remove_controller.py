"""`barnabas cluster remove-controller`: removes a controller from the voters of the quorum."""

from __future__ import annotations

import argparse

from admin.votes import remove_vote, votes_of
from client.errors import ClientError
from client.name_matching import unknown_name_error
from commands.arguments import output_format
from commands.client.operations.votes import (
    AUTO_JOIN,
    COLUMNS,
    client_of_quorum,
    joins_automatically,
    row,
    watch_for_rejoining,
)
from commands.terminal.questions import confirm
from commands.terminal.rows import show, warn
from common.exits import OK
from common.quantities import pluralize


def run(options: argparse.Namespace) -> int:
    with client_of_quorum(options) as client:
        votes = votes_of(client)
        seat = votes.voters.get(options.controller)
        if seat is None:
            raise unknown_name_error(str(options.controller), map(str, votes.voters), "voter")
        votes.check_majority(without=seat.id)
        is_running = seat.id in votes.liveness.running
        rejoins = is_running and joins_automatically(client, seat.id)
        if rejoins:
            warn(f"controller {seat.id} will rejoin the quorum while it runs with {AUTO_JOIN}=true: stop it first")
        if not options.dry_run:
            left = pluralize(len(votes.voters) - 1, "voter")
            confirm(f"Remove controller {seat.id} from the voters, which leaves {left}?", options.yes)
            remove_vote(client, seat.id, votes if options.yes and not is_running else None)
            if rejoins is None and watch_for_rejoining(client, {seat.id}):
                raise ClientError(
                    f"Controller {seat.id} has rejoined the quorum ({AUTO_JOIN}). Stop it, and run this again"
                )
    show([row(votes.controller(seat), "taken away")], COLUMNS, output_format(options))
    return OK
