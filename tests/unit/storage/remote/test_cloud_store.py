"""The requests of the cloud stores, and their errors, against a scripted HTTP server on the loopback interface."""

import json
import sys
import threading
import time
from dataclasses import replace
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from broker.environment.environment import Environment, SystemClock, SystemRandom, ThreadExecutor
from broker.environment.store_clients import Lane, ProcessStoreClient
from storage.files import DiskFiles
from storage.remote import cloud_store
from storage.remote.errors import (
    ObjectArchivedError,
    ObjectNotFoundError,
    StoreAccessError,
    StoreFullError,
    StoreUnavailableError,
)
from storage.remote.jobs import PutObject, run_job
from storage.remote.location import parse_url
from storage.remote.opening import open_store
from tests.support.waiting import DEADLINE_S

SILENCE = 0
PIECE_BYTES = 64 << 10


class Handler(BaseHTTPRequestHandler):
    def do_PUT(self):
        body, size = b"", int(self.headers.get("content-length", 0))
        while len(body) < size and (piece := self.rfile.read(min(size - len(body), PIECE_BYTES))):
            body += piece
            time.sleep(self.server.pause_s)
        self.server.requests.append((self.command, self.path, self.headers.get("authorization", ""), body))
        self.server.checksums.append("x-amz-checksum-sha256" in self.headers)
        status, code = self.server.script.pop(0) if self.server.script else (200, "")
        if status == SILENCE:
            self.server.ended.wait()
            return
        content = f"<Error><Code>{code}</Code></Error>".encode() if code else b""
        self.send_response(status)
        self.send_header("content-length", str(len(content)))
        self.send_header("etag", '"1"')
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_DELETE = do_PUT

    def log_message(self, *_):
        pass


@pytest.fixture
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as made:
        made.requests, made.script, made.ended, made.pause_s = [], [], threading.Event(), 0
        made.checksums = []
        thread = threading.Thread(target=made.serve_forever, args=(0.01,))
        thread.start()
        yield made
        made.ended.set()
        made.shutdown()
        thread.join()


def location_of(scheme, server, tmp_path):
    location = parse_url(f"{scheme}://bucket/prefix?endpoint=http://127.0.0.1:{server.server_port}")
    (tmp_path / "token.json").write_text(json.dumps({"access_token": "google"}))
    credentials = {
        "s3": {"access_key_id": "id", "secret_key": "secret"},
        "gs": {"credentials_file": str(tmp_path / "token.json")},
        "az": {"account": "account", "secret_key": "c2VjcmV0"},
    }
    return replace(location, **credentials[scheme])


@pytest.mark.parametrize(
    ("scheme", "authorization"),
    [("s3", "AWS4-HMAC-SHA256 Credential=id/"), ("gs", "Bearer google"), ("az", "SharedKey account:")],
)
def test_a_throttled_write_is_repeated_and_errors_have_their_types(server, tmp_path, scheme, authorization):
    store = open_store(location_of(scheme, server, tmp_path))
    server.script = [(503, "SlowDown")]
    store.put("key", [b"con", b"tent"])
    assert [(method, path.replace("%2F", "/"), body) for method, path, _, body in server.requests] == [
        ("PUT", "/bucket/prefix/key", b"content")
    ] * 2
    assert server.requests[-1][2].startswith(authorization)

    for response, error, message in [
        ((404, "NoSuchKey"), ObjectNotFoundError, "cannot read key: it does not exist"),
        ((404, "ContainerNotFound"), StoreAccessError, "the bucket bucket does not exist at http://127.0.0.1"),
        ((403, "AccessDenied"), StoreAccessError, "are not allowed to read key"),
        ((403, "InvalidObjectState"), ObjectArchivedError, "cannot read key: it is archived"),
        ((409, "BlobArchived"), ObjectArchivedError, "cannot read key: it is archived"),
        ((403, "RequestTimeTooSkewed"), StoreAccessError, "clock differs"),
        ((400, "RequestTimeout"), StoreUnavailableError, "responds with 400 RequestTimeout"),
    ]:
        server.script = [response]
        with pytest.raises(error, match=message) as caught:
            store.get("key")
        assert "\n" not in str(caught.value)


def test_a_sas_in_the_settings_is_sent_although_the_environment_has_a_key(server, tmp_path, monkeypatch):
    monkeypatch.setenv("AZURE_STORAGE_ACCOUNT_KEY", "b3RoZXI=")
    open_store(replace(location_of("az", server, tmp_path), secret_key=None, token="sig=own")).put("key", [b"x"])
    ((_, path, authorization, _),) = server.requests
    assert (path.partition("?")[2], authorization) == ("sig=own", "")


def test_a_silent_server_is_a_retriable_error(server, tmp_path):
    server.script = [(SILENCE, "")] * 10
    with pytest.raises(StoreUnavailableError, match="did not respond in time"):
        open_store(replace(location_of("s3", server, tmp_path), timeout_s=0.05)).get("key")


@pytest.fixture
def only_reads_time_out(monkeypatch):
    make_options = cloud_store._options

    def lengthen(*arguments):
        options = make_options(*arguments)
        options["client_options"]["connect_timeout"] = timedelta(seconds=DEADLINE_S)
        options["retry_config"] |= {"retry_timeout": timedelta(seconds=DEADLINE_S), "max_retries": 50}
        return options

    monkeypatch.setattr(cloud_store, "_options", lengthen)


def test_the_timeouts_leave_time_to_repeat_a_request_that_hangs():
    options = cloud_store._options(parse_url("s3://bucket?endpoint=http://127.0.0.1:1"), None)
    retries = options["retry_config"]
    assert retries["retry_timeout"] > options["client_options"]["read_timeout"] + retries["backoff"]["max_backoff"]


def test_a_request_that_fails_once_is_sent_twice(server, tmp_path):
    server.script = [(503, "SlowDown")]
    open_store(replace(location_of("s3", server, tmp_path), timeout_s=DEADLINE_S)).put("key", [b"small"])
    assert [body for *_, body in server.requests] == [b"small"] * 2


@pytest.mark.usefixtures("only_reads_time_out")
def test_a_request_that_hangs_is_repeated(server, tmp_path):
    server.script = [(SILENCE, "")]
    open_store(replace(location_of("s3", server, tmp_path), timeout_s=1)).put("key", [b"small"])
    # A slow response to the second request rightly causes a third.
    assert [body for *_, body in server.requests][:2] == [b"small"] * 2


@pytest.mark.usefixtures("only_reads_time_out")
def test_an_upload_may_take_longer_than_the_timeout(server, tmp_path):
    server.pause_s, data = 0.05, bytes(10 * PIECE_BYTES)
    open_store(replace(location_of("s3", server, tmp_path), timeout_s=0.1)).put("key", [data])
    assert [body for *_, body in server.requests] == [data]


def test_a_name_that_the_store_refuses_is_reported_and_needs_no_deletion(server, tmp_path):
    store, server.script = open_store(location_of("s3", server, tmp_path)), [(400, "XMinioInvalidObjectName")] * 2
    with pytest.raises(StoreAccessError, match="rejected the name as too long or invalid"):
        store.put("key", [b"x"])
    store.delete(["key"])
    assert [method for method, *_ in server.requests] == ["PUT", "DELETE"]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has the counters")
async def test_the_io_process_repeats_a_large_upload_that_hangs(server, tmp_path):
    server.script, data = [(SILENCE, "")], bytes(2 * PIECE_BYTES)
    location = replace(location_of("s3", server, tmp_path), timeout_s=0.5)
    executor = ThreadExecutor(1)
    client = ProcessStoreClient(Environment(SystemClock(), SystemRandom(), DiskFiles(), executor))
    try:
        await client.run(location, PutObject("key", data), Lane.COPY)
    finally:
        await client.close()
        executor.close()
    assert len(server.requests) > 1 and server.requests[-1][3] == data


def test_a_changed_credentials_file_takes_effect(server, tmp_path, monkeypatch):
    monkeypatch.setattr(cloud_store, "_RELOAD_KEYS_S", -1)
    file = tmp_path / "keys"
    location = replace(location_of("s3", server, tmp_path), access_key_id=None, credentials_file=str(file))
    store = None
    for key_id in ("old", "new"):
        file.write_text(f"aws.access.key.id={key_id}\naws.secret.access.key=secret\n")
        store = store or open_store(location)
        store.put("key", [])
        assert f"Credential={key_id}/" in server.requests[-1][2]
    file.unlink()
    with pytest.raises(StoreAccessError, match="cannot read the credentials in"):
        store.put("key", [])


@pytest.mark.parametrize("size", [1, 2 * PIECE_BYTES])
def test_uploads_get_a_checksum_once_the_bucket_demands_one(server, tmp_path, size):
    store = open_store(location_of("s3", server, tmp_path))
    server.script = [(200, ""), (400, "InvalidRequest</Code><Message>Object Lock needs a checksum</Message><Code>")]
    for _ in range(2):
        run_job(PutObject("key", bytes(size)), store, ())
    store.create("other", b"x")
    assert server.checksums == [False, False, True, True]


@pytest.mark.parametrize("response", [(403, "QuotaExceeded"), (400, "XMinioAdminBucketQuotaExceeded")])
def test_a_full_bucket_is_named(server, tmp_path, response):
    server.script = [response]
    with pytest.raises(StoreFullError, match="the store is full"):
        open_store(location_of("s3", server, tmp_path)).create("key", b"x")
