from __future__ import annotations

import os
import socket
from pathlib import Path

from admin.diagnosis.local_processes import descriptors_by_port
from tests.support.needs import needs_linux


def test_the_process_that_listens_at_a_port_is_found() -> None:
    needs_linux("the others have no /proc")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        found = descriptors_by_port([port, 1])
    assert list(found) == [port]
    assert found[port].of == f"process {os.getpid()}"
    assert 3 < found[port].used < found[port].limit


def test_without_proc_nothing_is_found(tmp_path: Path) -> None:
    assert descriptors_by_port([9092], tmp_path) == {}
