"""`barnabas keep-history`: shows and applies the plan that `fsck/history/` makes.

The node's log directories are locked while the command runs.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from broker.environment.environment import SystemClock, SystemRandom
from broker.environment.program import own_program
from commands.directory_owner import UnsafeLinkError, act_as_owner
from commands.fsck import problem_with, without_repetition
from commands.fsck.repair import lock_directories
from commands.terminal.questions import NotConfirmedError, confirm, describe_names
from common.escaping import escape
from common.exits import OK, unusable
from common.quantities import size_text
from fsck.history.export import read_export
from fsck.history.planning import DiscardPlan, HistoryError, KeepPlan, NodeFacts, plan_choice, read_facts
from fsck.history.steps import apply_plan
from fsck.journals import replay_directories
from protocol.errors import DecodeError, StorageError
from protocol.extensions.files import HISTORY_EXPORT
from protocol.topic_names import is_internal
from storage.failures import explain
from storage.files import DiskFiles
from storage.identity import DirectoryError

_COMMAND: Final = "keep-history"


def keep_history(
    side: Sequence[int], paths: Sequence[str], export_path: str | None, *, is_dry: bool, is_agreed: bool
) -> int:
    """Runs `barnabas keep-history` on one node's log directories, and returns the exit code.

    The command is needed to resolve a conflict between nodes whose metadata logs have diverged. `side` has the ids of
    the nodes whose log is kept. `export_path` is the file given with --metadata.
    """
    directories = without_repetition(paths)
    files = DiskFiles()
    try:
        for directory in directories:
            if problem := problem_with(directory):
                return unusable(_COMMAND, problem)
        # The owner of the directories may be unable to read the operator's copy.
        imported = None if export_path is None else read_export(files, export_path)
        with act_as_owner(directories), lock_directories(directories):
            facts = read_facts(files, directories)
            plan = plan_choice(facts, side, imported)
            for line in _describe_plan(facts, plan, side):
                print(escape(line), flush=True)
            if is_dry:
                return OK
            confirm(f"Keep the history of node {side[0]}?", is_agreed)
            replay_directories(files, directories, own_program())  # No replay would complete a stray log.
            apply_plan(files, facts, plan, SystemRandom().uuid, SystemClock().wall_ms())
    except BlockingIOError as error:
        return unusable(_COMMAND, f"{error.filename} is in use by a running node: stop all nodes first")
    except (HistoryError, NotConfirmedError, DirectoryError, DecodeError, StorageError, UnsafeLinkError) as error:
        return unusable(_COMMAND, error)
    except OSError as error:
        return unusable(_COMMAND, explain(error, str(error.filename or directories[0])))
    nodes = ",".join(map(str, side))
    if isinstance(plan, KeepPlan) and plan.needs_voter:
        path = shlex.quote(f"{facts.metadata_dir}/{HISTORY_EXPORT}")
        voters = ", ".join(map(str, sorted(facts.voter_ids)))
        print(escape(f"Copy {path} to one of the voters ({voters}). It has the cluster's credentials."))
        print(f"There, run `barnabas {_COMMAND} {nodes} DIR --metadata FILE`, with the path of the copy as FILE.")
    print(f"Done. Once `barnabas {_COMMAND} {nodes} DIR` has run on every node, start them in any order.")
    return OK


def _describe_plan(facts: NodeFacts, plan: KeepPlan | DiscardPlan, side: Sequence[int]) -> Iterator[str]:
    topics = sorted(each for each in facts.image.topics.by_name if not is_internal(each))
    yield f"This is node {facts.node_id}. Its history has {describe_names(topics, 'topic') if topics else 'no topics'}."
    if isinstance(plan, DiscardPlan):
        size = size_text(sum(each.size for each in plan.logs))
        yield f"Its metadata is set aside, and replaced by that of node {side[0]}."
        yield f"Its next start sets about {size} of records aside as stray logs, and copies the kept ones."
        if plan.imported is None and side[0] not in facts.voter_ids:
            yield f"If node {side[0]} has no vote, one voter needs --metadata. Its command names the file."
        return
    yield "The cluster continues with this history, in higher leader epochs."
    if plan.needs_voter:
        yield "This node has no vote, so its metadata is written to a file, which one voter needs."
    if names := [str(each) for each in plan.lagging]:
        yield (
            f"Warning: the kept replica was not in sync for {describe_names(names, 'partition')}, and may lack "
            f"records. If other nodes share this history, name them too: {side[0]},ID."
        )
    if names := [str(each) for each in plan.elsewhere]:
        yield f"Only other nodes have {describe_names(names, 'partition')}, so their records are kept there."
