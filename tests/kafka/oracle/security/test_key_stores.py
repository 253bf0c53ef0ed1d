"""Reads key stores made by the JDK's `keytool`, in its current default format and in the old one, JKS."""

from __future__ import annotations

from pathlib import Path

import pytest

from broker.security.tls_state import check_inter_broker, load_tls_state
from credentials.certificates import read_pem
from credentials.distinguished_name import name_of
from credentials.errors import CredentialsError
from credentials.outgoing import read_file
from credentials.stores import Stores, read_stores
from tests.support.kafka_tools import run_java
from tests.support.key_stores import PASSWORD, keytool, properties_of

pytestmark = pytest.mark.long

RSA = ("-keyalg", "RSA", "-keysize", "2048", "-validity", "10")


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Creates a CA, a broker key signed by it, and a trust store with the CA, as in Kafka's documentation."""
    folder = tmp_path_factory.mktemp("stores")

    def tool(store: str, command: str, alias: str, *more: str) -> None:
        keytool(command, "-keystore", str(folder / store), "-alias", alias, *more)

    tool("ca.jks", "-genkeypair", "CARoot", "-dname", "CN=Root", "-ext", "bc:c", *RSA)
    tool("ca.jks", "-exportcert", "CARoot", "-rfc", "-file", str(folder / "ca.pem"))
    tool("truststore.jks", "-importcert", "CARoot", "-file", str(folder / "ca.pem"))
    tool("keystore.jks", "-genkeypair", "localhost", "-dname", "CN=localhost, OU=Brokers, C=DE", *RSA)
    tool("keystore.jks", "-certreq", "localhost", "-file", str(folder / "request"))
    tool("ca.jks", "-gencert", "CARoot", "-infile", str(folder / "request"), "-outfile", str(folder / "signed"))
    tool("keystore.jks", "-importcert", "CARoot", "-file", str(folder / "ca.pem"))
    tool("keystore.jks", "-importcert", "localhost", "-file", str(folder / "signed"))
    for name in ("keystore", "truststore"):
        source = ("-srckeystore", str(folder / f"{name}.jks"), "-srcstorepass", "changeit")
        keytool("-importkeystore", *source, "-destkeystore", str(folder / f"old-{name}"), "-deststoretype", "JKS")
    return folder


def owners(certificates: list[str] | None) -> list[str]:
    return [name_of(read_pem(each).subject) for each in certificates or []]


def stores_of(properties: dict[str, str]) -> Stores:
    return read_stores(properties, read_file)


BROKER, ROOT = "CN=localhost,OU=Brokers,C=DE", "CN=Root"


@pytest.mark.parametrize("prefix", ["", "old-"])
def test_a_store_has_its_key_and_its_chain(directory: Path, prefix: str) -> None:
    suffix = "" if prefix else ".jks"
    properties = properties_of(directory, f"{prefix}keystore{suffix}", f"{prefix}truststore{suffix}")
    stores = stores_of(properties)
    assert stores.key is not None
    assert owners(stores.key.certificates) == [BROKER, ROOT]
    assert owners(stores.trusted) == [ROOT]
    terms = load_tls_state({**properties, "ssl.client.auth": "required"}, read_file)
    check_inter_broker(terms, terms)


@pytest.mark.parametrize("name", ["keystore.jks", "old-keystore"])
def test_a_key_store_trusts_its_own_certificate_and_those_that_were_imported(directory: Path, name: str) -> None:
    assert set(owners(stores_of(properties_of(directory, None, name)).trusted)) == {BROKER, ROOT}


@pytest.mark.parametrize("name", ["keystore.jks", "old-keystore"])
def test_a_wrong_password_is_reported(directory: Path, name: str) -> None:
    properties = {**properties_of(directory, name, None), "ssl.keystore.password": "hunter2"}
    with pytest.raises(CredentialsError, match=rf"ssl\.keystore\.location = .*{name}: the password is wrong") as raised:
        stores_of(properties)
    assert "hunter2" not in str(raised.value)


def test_the_error_for_a_java_only_store_format_shows_how_to_convert_it(directory: Path) -> None:
    (directory / "jceks").write_bytes(b"\xce\xce\xce\xce and so on")
    with pytest.raises(CredentialsError, match=r"keytool -importkeystore .* -deststoretype pkcs12"):
        stores_of(properties_of(directory, "jceks", None))


def test_a_chain_alone_is_not_trusted(directory: Path) -> None:
    """A key store also holds the key's certificate chain. That does not make Java trust those certificates."""
    keytool(
        *("-importkeystore", "-srckeystore", str(directory / "keystore.jks"), "-srcstorepass", "changeit"),
        *("-srcalias", "localhost", "-destkeystore", str(directory / "alone.jks")),
    )
    stores = stores_of(properties_of(directory, "alone.jks", "alone.jks"))
    assert stores.key is not None
    assert owners(stores.key.certificates) == [BROKER, ROOT]
    assert owners(stores.trusted) == [BROKER]


def test_of_several_keys_the_first_valid_one_counts_in_javas_order_of_names(tmp_path: Path) -> None:
    """Java always takes the first key, and clients reject it if it has expired."""
    new, old = tmp_path / "new.p12", tmp_path / "old.jks"

    def add(name: str, *more: str) -> None:
        at = ("-keystore", str(new), "-alias", name, "-dname", f"CN={name}")
        keytool("-genkeypair", *at, "-keyalg", "EC", "-groupname", "secp256r1", *more)

    for name in ("Broker-2025", "broker-2026", "third"):
        add(name)
    keytool("-importkeystore", "-srckeystore", str(new), "-srcstorepass", PASSWORD, "-destkeystore", str(old),
            *("-deststoretype", "JKS"))  # fmt: skip

    def taken(store: Path) -> list[str]:
        entry = stores_of(properties_of(store.parent, store.name, None)).key
        assert entry is not None
        return owners(entry.certificates)

    chosen = run_java("ChosenKey", [str(new), str(old)]).split()
    assert [taken(new), taken(old)] == [[f"CN={name}"] for name in chosen]
    assert set(owners(stores_of(properties_of(tmp_path, None, new.name)).trusted)) == {
        *("CN=Broker-2025", "CN=broker-2026", "CN=third")
    }
    add("expired", "-startdate", "-9d", "-validity", "2")
    keytool("-delete", "-keystore", str(new), "-alias", chosen[0])
    keytool("-changealias", "-keystore", str(new), "-alias", "expired", "-destalias", chosen[0])
    assert run_java("ChosenKey", [str(new)]).split() == [chosen[0]]
    assert taken(new) == ["CN=broker-2026"]
