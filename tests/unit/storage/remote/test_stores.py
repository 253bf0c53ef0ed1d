"""Locations, the folder store, credentials, and the errors of cloud stores."""

import errno
import os
import pickle
import random
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from storage.files import DiskFiles
from storage.remote.credentials import AwsKeys, choose_source, endpoint_of
from storage.remote.errors import (
    CorruptObjectError,
    InvalidLocationError,
    ObjectExistsError,
    ObjectNotFoundError,
    StoreAccessError,
    StoreError,
)
from storage.remote.location import StoreLocation, parse_url
from storage.remote.manifest import ByteRange
from storage.remote.opening import open_store
from storage.remote.segment_jobs import DownloadRange
from tests.faults.simulation.loop import VirtualLoop
from tests.faults.simulation.object_store import SimulatedStore
from tests.support.memory_files import MemoryFiles
from tests.unit.storage.remote.store_contract import check_contract, keys

ENDPOINT = "http://127.0.0.1:1"


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("s3://b", StoreLocation("s3", "b")),
        ("gs://b/p/q/", StoreLocation("gs", "b", "p/q/")),
        ("az://c/p?account=a", StoreLocation("az", "c", "p/", account="a")),
        (
            f"s3://b/p?endpoint={ENDPOINT}&region=r&path_style=false",
            StoreLocation("s3", "b", "p/", endpoint=ENDPOINT, region="r", path_style=False),
        ),
        ("file:///a%20b/c/", StoreLocation("file", "/a b/c")),
    ],
)
def test_store_urls_are_parsed(url, expected):
    assert pickle.loads(pickle.dumps(parse_url(url))) == expected


@pytest.mark.parametrize(
    ("url", "message"),
    [
        ("bucket/prefix", "expected a URL such as s3://"),
        ("https://bucket", "expected a URL such as s3://"),
        ("s3:///prefix", "has no bucket name"),
        ("s3://id:SECRET@bucket", "credentials in the environment"),
        ("s3://localhost:9000/bucket", r"\?endpoint="),
        ("s3://b?secret_key=SECRET", "no option 'secret_key'"),
        ("s3://b?endpoint=localhost:9000", "the endpoint must be a URL"),
        ("s3://b?endpoint=http://id:SECRET@host", "the endpoint must be a URL"),
        ("s3://b?path_style=yes", "true or false"),
        ("s3://b/p//q", "the prefix"),
        ("file://objects", "absolute path"),
    ],
)
def test_invalid_urls_are_explained_without_their_secrets(url, message):
    with pytest.raises(InvalidLocationError, match=message) as caught:
        parse_url(url)
    assert "SECRET" not in str(caught.value)


def test_a_location_shows_no_secret():
    location = StoreLocation("s3", "b", "p/", access_key_id="SECRET", secret_key="SECRET", token="SECRET")
    assert "SECRET" not in repr(location)
    assert str(location) == "s3://b/p"


def memory_folder():
    files = MemoryFiles()
    files.make_dirs("/objects")
    files.sync_dir("/")
    return files, open_store(parse_url("file:///objects"), files)


def test_a_folder_in_memory_is_a_store():
    check_contract(memory_folder()[1])


def test_the_simulated_store_is_a_store():
    loop = VirtualLoop()
    check_contract(SimulatedStore(loop, random.Random(0)).view(parse_url("s3://b/p")))
    loop.close()


@pytest.mark.parametrize("prefix", ["", "cluster/one-"])
def test_a_folder_is_a_store_and_leaves_nothing_behind(tmp_path, prefix):
    check_contract(open_store(StoreLocation("file", str(tmp_path), prefix)))
    assert list(tmp_path.iterdir()) == []


def test_a_range_is_downloaded_from_a_folder_into_a_file(tmp_path):
    store, file = open_store(parse_url(tmp_path.as_uri())), DiskFiles().open(str(tmp_path / "block"), create=True)
    store.put("segment.log", [b"0123456789"])

    def download(name, position):
        DownloadRange(name, 4, (ByteRange(position, 4),), 4, False, None, ()).run(store, [file])
        return file.pread(100, 0)

    assert [download("segment", 1), download("segment", 6)] == [b"1234", b"6789"]
    with pytest.raises(CorruptObjectError):
        download("segment", 7)
    with pytest.raises(ObjectNotFoundError):
        download("missing", 0)


def test_a_written_object_survives_a_power_cut():
    files, store = memory_folder()
    store.put("topic/0/segment", [b"records"])
    files.power_cut()
    assert store.get("topic/0/segment") == b"records"


def test_the_file_of_a_killed_writer_is_no_object_and_is_deleted_with_its_key(tmp_path):
    store = open_store(parse_url(tmp_path.as_uri()))
    (tmp_path / "key.0.partial").write_bytes(b"half")
    assert keys(store) == []
    store.put("key", [b"whole"])
    store.delete(["key"])
    assert list(tmp_path.iterdir()) == []


def test_a_missing_folder_is_not_created_and_does_not_look_empty(tmp_path):
    store = open_store(parse_url((tmp_path / "unmounted").as_uri()))
    for request in (lambda: store.put("k", []), lambda: store.get("k"), lambda: keys(store), lambda: store.delete("k")):
        with pytest.raises(StoreAccessError, match="unmounted does not exist"):
            request()


def test_a_key_cannot_leave_the_folder(tmp_path):
    with pytest.raises(StoreError, match="not a valid key"):
        open_store(parse_url(tmp_path.as_uri())).put("../outside", [])


def test_one_of_many_concurrent_creates_succeeds(tmp_path):
    def create(number):
        try:
            open_store(parse_url(tmp_path.as_uri())).create("key", b"%d" % number)
        except ObjectExistsError:
            return None
        return b"%d" % number

    with ThreadPoolExecutor(8) as pool:
        assert list(filter(None, pool.map(create, range(8)))) == [(tmp_path / "key").read_bytes()]


def test_create_works_without_hard_links(tmp_path, monkeypatch):
    def refuse(*_):
        raise OSError(errno.EPERM, "no hard links")

    monkeypatch.setattr(os, "link", refuse)
    check_contract(open_store(parse_url(tmp_path.as_uri())))


@pytest.mark.parametrize("url", ["s3://b", "gs://b", "az://c?account=a"])
def test_the_environment_of_tests_leads_to_no_cloud(url, tmp_path):
    location = parse_url(url)
    assert endpoint_of(location, os.environ) == ENDPOINT
    endpoints = {name: value for name, value in os.environ.items() if value == ENDPOINT}
    with pytest.raises(StoreAccessError, match="no credentials"):
        choose_source(location, {**endpoints, "HOME": str(tmp_path)})


def test_the_order_of_aws_credentials(tmp_path):
    location, environ = parse_url(f"s3://b?endpoint={ENDPOINT}"), {"HOME": str(tmp_path)}
    with pytest.raises(StoreAccessError, match=f"no credentials for {ENDPOINT}; set AWS_ACCESS_KEY_ID"):
        choose_source(location, environ)
    assert "metadata service" in choose_source(parse_url("s3://b"), environ).name

    shared = tmp_path / ".aws" / "credentials"
    shared.parent.mkdir()
    shared.write_text(
        "[default]\naws_access_key_id = a\naws_secret_access_key = b%\n"
        "[other]\naws_access_key_id=c\naws_secret_access_key=d\naws_session_token=e==\n"
    )
    assert choose_source(location, environ).load_aws_keys() == AwsKeys("a", "b%", None)
    assert choose_source(location, {**environ, "AWS_PROFILE": "other"}).load_aws_keys() == AwsKeys("c", "d", "e==")
    with pytest.raises(StoreAccessError, match="for the profile typo"):
        choose_source(replace(location, profile="typo"), environ).load_aws_keys()

    environ |= {"AWS_ACCESS_KEY_ID": "f", "AWS_SECRET_ACCESS_KEY": "g"}
    assert choose_source(location, environ)[:2] == ("AWS_ACCESS_KEY_ID", None)

    properties = tmp_path / "aiven.properties"
    properties.write_text("rsm.config.storage.aws.access.key.id=h\naws.secret.access.key=i\\=\n")
    location = replace(location, credentials_file=str(properties))
    assert choose_source(location, environ).load_aws_keys() == AwsKeys("h", "i=", None)
    location = replace(location, access_key_id="j", secret_key="k")
    assert choose_source(location, environ).load_aws_keys() == AwsKeys("j", "k", None)


def test_a_malformed_credentials_file_is_not_quoted(tmp_path):
    (tmp_path / "keys").write_text("SECRET\n")
    with pytest.raises(StoreAccessError, match="not KEY=VALUE") as caught:
        choose_source(StoreLocation("s3", "b", credentials_file=str(tmp_path / "keys")), {}).load_aws_keys()
    assert "SECRET" not in str(caught.value)
