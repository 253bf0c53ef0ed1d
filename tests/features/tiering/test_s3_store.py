"""The cloud store against a real S3 server."""

from dataclasses import replace

import pytest

from storage.remote.cloud_store import PART_BYTES
from storage.remote.errors import StoreAccessError, StoreError, StoreUnavailableError
from storage.remote.opening import open_store
from tests.support.s3_server import ACCESS_KEY, REGION, SECRET_KEY, S3Server
from tests.unit.storage.remote.store_contract import check_contract, keys

pytestmark = pytest.mark.extended


def failures(location):
    """Returns the errors of a write, a read, a listing and a deletion."""
    store, errors = open_store(location), []
    for request in (lambda: store.put("k", []), lambda: store.get("k"), lambda: keys(store), lambda: store.delete("k")):
        with pytest.raises(StoreError) as caught:
            request()
        errors.append(caught.value)
    return errors


def test_s3_is_a_store_and_each_mistake_has_its_own_message(tmp_path):
    with S3Server(tmp_path) as server:
        location = server.location("some/prefix")
        open_store(server.location("some/prefix-of-another")).put("key", [b"foreign"])
        check_contract(open_store(location), large_bytes=2 * PART_BYTES + 1)
        with_checksums = open_store(location)
        with_checksums._needs_checksums = True
        check_contract(with_checksums, large_bytes=2 * PART_BYTES + 1)
        assert keys(open_store(server.location())) == ["some/prefix-of-another/key"]

        for change, message in [
            ({"bucket": "typo"}, f"the bucket typo does not exist at {server.endpoint}"),
            ({"region": "us-west-2"}, f"the region is wrong; the bucket is in {REGION}"),
            ({"access_key_id": "typo"}, "the server does not know the access key id from the node's settings"),
            ({"secret_key": "typo"}, "the secret key from the node's settings is wrong"),
        ]:
            wrong = replace(location, **change)
            assert {(type(each), str(each)) for each in failures(wrong)} == {(StoreAccessError, f"{wrong}: {message}")}

        file = tmp_path / "credentials"
        file.write_text(f"aws.access.key.id={ACCESS_KEY}\naws.secret.access.key={SECRET_KEY}\n")
        assert (
            keys(open_store(replace(location, access_key_id=None, secret_key=None, credentials_file=str(file)))) == []
        )

    with pytest.raises(StoreUnavailableError, match=f"cannot read k: {server.endpoint} refused the connection$"):
        open_store(location).get("k")
