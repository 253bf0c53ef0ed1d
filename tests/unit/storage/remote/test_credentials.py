"""The options and variables that obstore gets. No test makes a request, so none can reach a metadata service."""

import json
import os
import subprocess
from dataclasses import replace

import pytest

from storage.remote import cloud_store
from storage.remote.cloud_store import CloudStore
from storage.remote.errors import StoreAccessError
from storage.remote.location import parse_url

AZURE_APPLICATION = {"AZURE_CLIENT_ID": "client", "AZURE_TENANT_ID": "tenant", "AZURE_CLIENT_SECRET": "secret"}
GOOGLE_USER = {"type": "authorized_user", "client_id": "a", "client_secret": "b", "refresh_token": "c"}


@pytest.fixture
def configuration(monkeypatch, tmp_path):
    for name in [each for each in os.environ if each.startswith(("AWS_", "AZURE_", "GOOGLE_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))

    def open_with(scheme, variables, **settings):
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        location = replace(parse_url(f"{scheme}://bucket?endpoint=http://127.0.0.1:1"), account="account", **settings)
        opener, seen = cloud_store._OPENERS[scheme], {}

        def open_store(*arguments):
            # The library reads the environment of the process, not os.environ.
            lines = subprocess.check_output(["env"], text=True).splitlines()
            seen.update(line.partition("=")[::2] for line in lines)
            return opener(*arguments)

        monkeypatch.setitem(cloud_store._OPENERS, scheme, open_store)
        return CloudStore(location)._store.config | seen

    return open_with


def test_a_sas_in_the_nodes_file_wins_over_the_environment(configuration):
    found = configuration("az", {"AZURE_STORAGE_ACCOUNT_KEY": "a2V5", **AZURE_APPLICATION}, token="sig=own")
    assert found["sas_key"] == "sig=own"
    assert not found.keys() & {"AZURE_STORAGE_ACCOUNT_KEY", "AZURE_CLIENT_SECRET"}


def test_a_sas_in_the_environment_wins_over_a_client_secret(configuration):
    found = configuration("az", {"AZURE_STORAGE_SAS_KEY": "sig=own", **AZURE_APPLICATION})
    assert (found["AZURE_STORAGE_SAS_KEY"], found.get("AZURE_CLIENT_SECRET")) == ("sig=own", None)


def test_a_complete_source_is_passed_on_and_the_environment_is_restored(configuration):
    found = configuration("az", {**AZURE_APPLICATION, "AZURE_STORAGE_ACCOUNT_KEY": ""})
    assert found.items() >= AZURE_APPLICATION.items() and "AZURE_STORAGE_ACCOUNT_KEY" not in found
    assert "AZURE_STORAGE_ACCOUNT_KEY=\n" in subprocess.check_output(["env"], text=True)


def test_googles_credentials_file_wins_over_the_environment(configuration, tmp_path):
    (path := tmp_path / "own.json").write_text(json.dumps(GOOGLE_USER))
    found = configuration("gs", {"GOOGLE_SERVICE_ACCOUNT": "/other.json"}, credentials_file=str(path))
    assert found["application_credentials"] == str(path)
    assert "/other.json" not in found.values()


@pytest.mark.parametrize("variable", [None, "GOOGLE_APPLICATION_CREDENTIALS"])
def test_an_external_account_is_named_as_unsupported(configuration, tmp_path, variable):
    (path := tmp_path / "own.json").write_text('{"type": "external_account"}')
    with pytest.raises(StoreAccessError, match="external_account, which is not supported"):
        configuration("gs", {variable: str(path)} if variable else {}, credentials_file=None if variable else str(path))


@pytest.mark.parametrize(
    ("scheme", "variables", "missing"),
    [
        ("s3", {"AWS_ACCESS_KEY_ID": "a"}, "AWS_SECRET_ACCESS_KEY"),
        ("s3", {"AWS_WEB_IDENTITY_TOKEN_FILE": "/token"}, "AWS_ROLE_ARN"),
        ("s3", {"AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://127.0.0.1:1"}, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
        ("az", {"AZURE_CLIENT_SECRET": "a"}, "AZURE_CLIENT_ID"),
        ("az", {"AZURE_CLIENT_SECRET": "a", "AZURE_STORAGE_CLIENT_ID": "b"}, "AZURE_TENANT_ID"),
        ("az", {"AZURE_FEDERATED_TOKEN_FILE": "/token", "AZURE_TENANT_ID": "b"}, "AZURE_CLIENT_ID"),
    ],
)
def test_a_half_set_source_is_an_error(configuration, scheme, variables, missing):
    with pytest.raises(StoreAccessError, match=f"is set, but {missing} is not"):
        configuration(scheme, variables)


def test_empty_aws_keys_do_not_hide_a_web_identity(configuration):
    identity = {"AWS_WEB_IDENTITY_TOKEN_FILE": "/token", "AWS_ROLE_ARN": "role"}
    found = configuration("s3", {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", **identity})
    assert found.items() >= identity.items()
    assert not found.keys() & {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"}
