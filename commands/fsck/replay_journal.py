"""`barnabas replay-journal`: completes the segments of a stopped node, so that older programs can open them."""

from __future__ import annotations

import os
import shlex
from collections.abc import Mapping, Sequence

from broker.environment.environment import call_on_threads
from broker.environment.program import own_program
from commands.directory_owner import UnsafeLinkError, act_as_owner
from commands.fsck import problem_with, without_repetition
from commands.fsck.repair import lock_directories
from commands.terminal.questions import NotConfirmedError, confirm
from commands.terminal.rows import warn
from common.escaping import escape
from common.exits import FAILED, OK, unusable
from fsck.journals import list_guarded, read_directory_id, replay_directories
from storage.failures import explain
from storage.files import DiskFiles
from storage.journal.guard import COMMAND, GuardedDirectory, JournalGuard
from storage.journal.replay import ReplayResult


def replay(paths: Sequence[str], *, gives_up: bool, is_agreed: bool) -> int:
    """Replays the journals of these directories, and of those that their guard lists. Returns the exit code."""
    files = DiskFiles()
    named = without_repetition(paths)
    try:
        for directory in named:
            if problem := problem_with(directory):
                return unusable(COMMAND, problem)
        directories = without_repetition([*named, *_find_other_directories(files, named)])
        with act_as_owner(directories), lock_directories(directories):
            results = replay_directories(files, directories, own_program(), call_on_threads)
            is_complete = _report(directories, results)
            missing = list_guarded(files, directories)
            if missing and gives_up:
                _give_up(directories, missing, is_agreed)
            elif missing:
                _report_missing(named, missing)
                is_complete = False
    except BlockingIOError as error:
        return unusable(COMMAND, f"{error.filename} is in use by a running node. Stop it cleanly instead")
    except (NotConfirmedError, UnsafeLinkError) as error:
        return unusable(COMMAND, error)
    except OSError as error:
        warn(f"The replay failed, and the journal stays: {explain(error, named[0])}")
        return FAILED
    return OK if is_complete else FAILED


def _find_other_directories(files: DiskFiles, named: Sequence[str]) -> list[str]:
    """Returns the node's other log directories that have a journal. A directory that was copied or mounted elsewhere
    has the id of one in its guard, which then names the original's paths, and so is not followed.
    """
    own_paths = {read_directory_id(files, each): os.path.realpath(each) for each in named}
    guarded = list_guarded(files, named)
    if any(own_paths.get(each.id) not in (None, os.path.realpath(each.path)) for each in guarded):
        return []
    return [each.path for each in guarded if read_directory_id(files, each.path) == each.id]


def _report(directories: Sequence[str], results: Mapping[str, ReplayResult]) -> bool:
    """Prints each directory's result, and returns whether no record can be missing."""
    for directory in directories:
        result = results.get(directory)
        if result is None:
            print(escape(f"{directory} has no journal."))
        elif result.problems:
            warn(
                f"Acknowledged records may be lost in {directory}: {result.problems[0]}. The journal's files are kept."
            )
        else:
            print(escape(f"{directory}: the segments have all records, and the journal is removed."))
    return not any(result.problems for result in results.values())


def _report_missing(named: Sequence[str], missing: Sequence[GuardedDirectory]) -> None:
    for directory in missing:
        warn(f"The log directory {directory.path} (directory.id {directory.id}) has a journal too, but was not found.")
    command = shlex.join([*own_program(), COMMAND, *named, "--give-up"])
    warn(f"Older releases still refuse to start. Run this again with its path, or, if it is lost for good: {command}")


def _give_up(directories: Sequence[str], missing: Sequence[GuardedDirectory], is_agreed: bool) -> None:
    paths = ", ".join(each.path for each in missing)
    confirm(f"If {paths} returns under an older release, it lacks acknowledged records. Give it up?", is_agreed)
    for directory in directories:
        JournalGuard(DiskFiles(), directory, own_program()).remove(missing.__contains__)
    print(escape(f"Gave up {paths}."))
