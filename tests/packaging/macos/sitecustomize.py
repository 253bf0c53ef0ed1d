"""Makes Python on Linux behave like Python on a Mac, in the ways that matter to this project.

Every process of an environment that `environment.py` makes runs this file before anything else, as its `sitecustomize`.
It cannot emulate kqueue, the drivers of disks, signals, and a file system that ignores letter case.
"""

import errno
import fcntl
import importlib.util
import os
import re
import resource
import signal
import socket
import sys
import sysconfig
from pathlib import Path
from struct import Struct
from types import SimpleNamespace
from typing import Any

ONLY_ON_LINUX: dict[Any, str] = {
    os: "O_DIRECT|O_PATH|O_TMPFILE|POSIX_FADV_.*|RWF_.*|SCHED_.*|copy_file_range|eventfd.*|fdatasync|getrandom|"
    "(get|list|remove|set)xattr|memfd_create|pidfd_open|pipe2|posix_fadvise|posix_fallocate|sched_.*affinity|setns|"
    "splice|timerfd.*|unshare|waitid",
    resource: "prlimit",
    signal: "SIGPOLL|SIGPWR|SIGRTM.*|SIGSTKFLT|pidfd_send_signal|sigtimedwait|sigwaitinfo",
    socket: "AF_(NETLINK|PACKET|VSOCK)|SOCK_(CLOEXEC|NONBLOCK)|TCP_(DEFER_ACCEPT|QUICKACK|USER_TIMEOUT)",
}
FILES_MAX = 10240
"""kern.maxfilesperproc of a small Mac. The hard limit that it reports is unlimited."""
BUFFER_BYTES_MAX = 8 * 1024 * 1024
"""kern.ipc.maxsockbuf"""
F_FULLFSYNC = 51
LINUX_FLOCK, FLOCK = Struct("hhqqi0q"), Struct("qqihh")
COMPILED = "protocol.native._native"

_fcntl, _setrlimit, _getrlimit = fcntl.fcntl, resource.setrlimit, resource.getrlimit
_bind, _setsockopt, _stat = socket.socket.bind, socket.socket.setsockopt, os.stat


def hide_proc(event: str, arguments: tuple[Any, ...]) -> None:
    if event in ("open", "os.listdir", "os.scandir", "os.stat") and not isinstance(arguments[0], int | None):
        path = os.fsdecode(arguments[0])
        if path == "/proc" or path.startswith("/proc/"):
            raise FileNotFoundError(errno.ENOENT, "No such file or directory", path)


def stat(path: Any, **options: Any) -> os.stat_result:
    hide_proc("os.stat", (path,))
    return _stat(path, **options)


def control(file: Any, command: int, argument: Any = 0) -> Any:
    """fcntl, with a Mac's lock layout and its command for a durable sync."""
    if command == F_FULLFSYNC:
        os.fsync(file)
        return 0
    if command != fcntl.F_GETLK:
        return _fcntl(file, command, argument)
    start, length, process, kind, whence = FLOCK.unpack(argument)
    kind, whence, start, length, process = LINUX_FLOCK.unpack(
        _fcntl(file, command, LINUX_FLOCK.pack(kind, whence, start, length, process))
    )
    return FLOCK.pack(start, length, process, kind, whence)


def getrlimit(kind: int) -> tuple[int, int]:
    soft, hard = _getrlimit(kind)
    return (min(soft, FILES_MAX), resource.RLIM_INFINITY) if kind == resource.RLIMIT_NOFILE else (soft, hard)


def setrlimit(kind: int, limits: tuple[int, int]) -> None:
    if kind == resource.RLIMIT_NOFILE:
        if not 0 <= limits[0] <= FILES_MAX:
            raise ValueError("current limit exceeds maximum limit")
        limits = limits[0], _getrlimit(kind)[1]
    _setrlimit(kind, limits)


def bind(self: socket.socket, address: Any) -> None:
    """Binds, and keeps others off the address. On Linux a server's socket does that only while it listens."""
    if self.family == socket.AF_INET and address[0].startswith("127.") and address[0] != "127.0.0.1":
        raise OSError(errno.EADDRNOTAVAIL, "Can't assign requested address")
    _bind(self, address)
    if self.type == socket.SOCK_STREAM and self.getsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR):
        self.listen(0)


def setsockopt(self: socket.socket, level: int, option: int, value: Any, *rest: Any) -> None:
    if level == socket.SOL_SOCKET and option in (socket.SO_RCVBUF, socket.SO_SNDBUF) and value > BUFFER_BYTES_MAX:
        raise OSError(errno.ENOBUFS, "No buffer space available")
    _setsockopt(self, level, option, value, *rest)


class FindCompiled:
    """Finds the C extension that was compiled without Linux-specific features."""

    @staticmethod
    def find_spec(name: str, path: Any = None, target: Any = None) -> Any:
        if name != COMPILED:
            return None
        return importlib.util.spec_from_file_location(name, Path(__file__).with_name("_native.abi3.so"))


for module, names in ONLY_ON_LINUX.items():
    for name in [each for each in vars(module) if re.fullmatch(names, each)]:
        delattr(module, name)
setattr(fcntl, "F_FULLFSYNC", F_FULLFSYNC)  # noqa: B010  # mypy knows what Linux has
fcntl.fcntl, resource.getrlimit, resource.setrlimit = control, getrlimit, setrlimit
socket.socket.bind, socket.socket.setsockopt = bind, setsockopt  # type: ignore[assignment, method-assign]
sys.meta_path.insert(0, FindCompiled)
os.stat = stat
sys.addaudithook(hide_proc)
# Python asks macOS for proxies with this module.
sys.modules["_scproxy"] = SimpleNamespace(_get_proxies=dict, _get_proxy_settings=dict)  # type: ignore[assignment]
sysconfig.get_config_vars()  # They are in a file that is named after the platform.
sys.platform = "darwin"
