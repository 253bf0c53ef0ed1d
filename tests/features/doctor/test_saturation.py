"""`doctor` names the user that saturates a generated node, with real CPU time and the default thresholds."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from commands.connecting.connection import open_client
from protocol.messages.init_producer_id import InitProducerIdRequest
from tests.features.setup.nodes import folder_nodes
from tests.support.waiting import DEADLINE_S, poll
from tests.support.wire import frame, receive

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]

BURST = 2000


def request_producer_ids(node, settings_file, is_done):
    """One burst is always on its way, so the node never waits for this thread."""
    burst = frame(InitProducerIdRequest(transactional_id=None), 4) * BURST
    with open_client(f"127.0.0.1:{node.port}", str(settings_file)) as client:
        [broker] = client.view().nodes.values()
        with closing(client.new_connection(broker.address)) as connection:
            stream = connection._socket
            stream.settimeout(DEADLINE_S)
            stream.sendall(burst[: len(burst) // BURST])
            responses_bytes = (4 + len(receive(stream))) * BURST
            stream.sendall(burst)
            with stream.makefile("rb") as responses:
                while not is_done.is_set():
                    stream.sendall(burst)
                    assert len(responses.read(responses_bytes)) == responses_bytes


def test_doctor_names_the_busy_user(tmp_path):
    with folder_nodes(tmp_path, 1) as [node], ThreadPoolExecutor() as pool:
        node.init()
        node.run("client", "shop")
        is_done = threading.Event()
        load = pool.submit(request_producer_ids, node, tmp_path / "shop/java.properties", is_done)

        def find_blamed_kinds():
            assert not load.done(), load.result()
            rows = map(json.loads, node.run("doctor", "--json", code=None).stdout.splitlines())
            return {each["kind"] for each in rows if "shop (about" in each["text"]}

        try:
            assert not find_blamed_kinds()
            expected = {"cpu-saturated", "short-lived-producers"}
            poll(find_blamed_kinds, expected.__eq__, "doctor names the user", 600, pause_s=15)
        finally:
            is_done.set()
