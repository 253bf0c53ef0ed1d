"""A client with several keys presents the one that the server can verify, and uses Java's default stores."""

import ssl
from contextlib import suppress

import pytest
import trustme

from client.schemas.access import access_of
from credentials.contexts import client_context, server_context
from credentials.outgoing import read_file
from credentials.stores import Stores, key_entry, read_stores
from tests.support.certificates import Authority, identity_of
from tests.support.key_stores import PASSWORD, key_store, trust_store

OURS, FOREIGN = Authority(), Authority()


def presented(context, server_properties=None):
    """Returns the name in the client's certificate."""
    properties = {**OURS.identity(), **OURS.trust, "ssl.client.auth": "required", **(server_properties or {})}
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = context.wrap_bio(back, there, server_hostname="localhost")
    server = server_context(properties, read_stores(properties, read_file)).wrap_bio(there, back, server_side=True)
    for side in (client, server) * 3:
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    return server.getpeercert()["subjectAltName"][0][1]


def context_with(*issued):
    first, *others = (key_entry(identity_of(each), read_file) for each in issued)
    return client_context({}, Stores(first, [OURS.certificate], others))


@pytest.mark.parametrize("version", ["TLSv1.2", "TLSv1.3"])
@pytest.mark.parametrize("place", [0, 1, 2])
def test_the_key_of_a_named_ca_is_presented(version, place):
    keys = [FOREIGN.issue("foreign"), FOREIGN.issue("foreign")]
    keys.insert(place, OURS.issue("ours"))
    assert presented(context_with(*keys), {"ssl.enabled.protocols": version}) == "ours"


def test_each_server_gets_its_own_key():
    context = context_with(FOREIGN.issue("foreign"), OURS.issue("ours"))
    assert [presented(context), presented(context, FOREIGN.trust), presented(context)] == ["ours", "foreign", "ours"]


def test_the_servers_order_of_algorithms_decides_among_keys_that_fit():
    assert presented(context_with(OURS.issue("rsa", key_type=trustme.KeyType.RSA), OURS.issue("ec"))) == "ec"


def test_a_valid_certificate_is_preferred():
    keys = FOREIGN.issue("foreign"), OURS.issue_for(["expired"], days_ago=40), OURS.issue("valid")
    assert presented(context_with(*keys)) == "valid"


def test_the_server_is_still_verified_after_the_choice():
    context = context_with(FOREIGN.issue("foreign"), OURS.issue("ours"))
    for identity in (FOREIGN.identity(), OURS.identity("another.example")):
        with pytest.raises(ssl.SSLCertVerificationError):
            presented(context, identity)


def test_https_takes_both_of_javas_default_stores(tmp_path):
    system = {}
    for kind, content in (
        ("keyStore", key_store(OURS.issue("default"))),
        ("trustStore", trust_store(OURS.certificate)),
    ):
        (tmp_path / kind).write_bytes(content)
        system |= {f"javax.net.ssl.{kind}": str(tmp_path / kind), f"javax.net.ssl.{kind}Password": PASSWORD}
    assert presented(access_of(system).tls()) == "default"
    own = {f"schema.registry.{key}": value for key, value in OURS.identity("own").items()}
    assert presented(access_of(system | own).tls()) == "own"


def test_a_missing_default_store_is_ignored_with_a_warning(tmp_path, caplog):
    assert read_stores({"javax.net.ssl.trustStore": str(tmp_path / "missing")}, read_file).trusted is None
    assert "javax.net.ssl.trustStore" in caplog.text
