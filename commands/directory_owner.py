"""Lets a command that runs as root work in a node's directories with only the permissions of the directories' owner.

The owner, normally the service user, could put symbolic links into these directories. If a command that runs as root
followed these links, it could overwrite any file on the machine.
"""

from __future__ import annotations

import errno
import os
import pwd
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

import msgspec

from commands.terminal.rows import warn
from common.paths import is_symlink
from storage.remote.errors import StoreAccessError

_PROGRAM: Final = (os.__file__, msgspec.__file__, __file__)
"""The files that are used to test whether a user can read this program's code. There is one file each from the standard
library, the dependencies and Barnabas.

A root process may switch to the user who owns a node's directories. Python imports more modules after that switch, so
this user must be able to read the code.
"""


class UnsafeLinkError(Exception):
    """Raised when a command would have to run as root in a directory that contains a symbolic link.

    The directory's owner could have placed the link to make root overwrite another file.
    """


@contextmanager
def act_as_owner(directories: Sequence[str]) -> Iterator[None]:
    """If this process is root, runs the block as the user who owns `directories`.

    For a directory that does not exist yet, the owner of its parent is used.

    The owner may be unable to access the directories or Barnabas's own code, for example because they are in root's
    home. In that case, the block runs as root instead. Root must not follow a symbolic link that the owner has placed.
    So before running the block as root, this function raises UnsafeLinkError if the directories contain a link.
    """
    existing = [_find_existing(each) for each in directories] if os.geteuid() == 0 else []
    owner = next((each for each in map(os.stat, existing) if each.st_uid != 0), None)
    if owner is None:
        yield
        return
    program = [_find_existing(path) for path in _PROGRAM]
    with _switch_user(owner):
        closed = [path for path in program if not _can_read(path)]
        closed += [path for path in existing if not (_can_read(path) and _can_create_files(path))]
        if not closed:
            yield
            return
    _stay_root(directories, owner.st_uid, closed[0])
    yield


def run_as_owner[T](directories: Sequence[str], work: Callable[[], T]) -> T:
    """Runs `work` as the owner of `directories`, if this process is root. If the owner is denied access to a file, runs
    `work` again as root.

    Some work also opens files outside `directories`, such as a backup or its keys. If these files are not known in
    advance, use this function instead of `act_as_owner`. `work` must be safe to run twice.
    """
    caller = os.geteuid()
    with act_as_owner(directories):
        try:
            return work()
        except Exception as error:
            owner = os.geteuid()
            if owner == caller or not _is_denial(error):
                raise
    _stay_root(directories, owner, "a file that is needed")
    return work()


def _can_read(path: Path) -> bool:
    """Whether the effective user can open the path for reading.

    `os.access` is not used, because before glibc 2.33 and Linux 5.8 it checks the permissions of the real user (root)
    instead.
    """
    try:
        os.close(os.open(path, os.O_RDONLY | os.O_NONBLOCK))
    except OSError:
        return False
    return True


def _can_create_files(directory: Path) -> bool:
    try:
        TemporaryFile(dir=directory).close()
    except OSError as error:
        return error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EIO)  # A full or failing disk is no reason for root.
    return True


def _is_denial(error: BaseException | None) -> bool:
    return error is not None and (
        isinstance(error, PermissionError | StoreAccessError) or _is_denial(error.__context__)
    )


def _stay_root(directories: Sequence[str], owner: int, closed: Path | str) -> None:
    reason = f"user {owner}, the owner of the data, has no access to {closed}"
    for directory in directories:
        if link := next(filter(is_symlink, Path(directory).rglob("*")), None):
            raise UnsafeLinkError(f"{link} is a link, which root does not follow, and {reason}")
    if os.environ.get("SUDO_UID") != str(owner):  # Otherwise the owner has asked for root.
        warn(f"this runs as root, because {reason}")


def _find_existing(path: str) -> Path:
    absolute = Path(path).absolute()
    return next(each for each in (absolute, *absolute.parents) if os.path.exists(each))


@contextmanager
def _switch_user(owner: os.stat_result) -> Iterator[None]:
    group, groups = os.getegid(), os.getgroups()
    try:
        user = pwd.getpwuid(owner.st_uid)
        os.initgroups(user.pw_name, user.pw_gid)
    except KeyError:  # The volume of a container.
        os.setgroups([])
    try:
        os.setegid(owner.st_gid)
        os.seteuid(owner.st_uid)
        yield
    finally:
        os.seteuid(0)
        os.setegid(group)
        os.setgroups(groups)
