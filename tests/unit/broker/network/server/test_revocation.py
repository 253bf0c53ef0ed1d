"""The connections that a change of credentials closes."""

from types import SimpleNamespace

import pytest

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage, ScramCredential, ScramImage
from broker.metadata.publishers import LoaderManifest
from broker.network.server import revocation
from broker.security.login import Login
from broker.security.mechanisms import Identity, ScramSecret, ScramServer
from protocol.sasl.scram import SCRAM_SHA_512
from tests.support.waiting import DEADLINE_S, until
from tests.unit.broker.network.server.harness import serving

OLD = ScramCredential(b"salt", b"old", b"server", 4096)


async def begin_login(harness, user):
    """Returns a client whose SCRAM exchange has read the stored credential."""
    client = await harness.connect()
    client.send(b"a")
    await client.receive()
    exchange = ScramServer(SCRAM_SHA_512, lambda *_: ScramSecret(Identity(user), *OLD), "nonce")
    login = Login(SimpleNamespace(mechanisms=[SCRAM_SHA_512.name], server=lambda _: exchange), float, int)
    login.handshake(SCRAM_SHA_512.name, 1)
    login.authenticate(f"n,,n={user},r=nonce".encode())
    list(harness.server.connections)[-1].login.authentication = login
    return client


def change_alice(harness, credential):
    stored = {(SCRAM_SHA_512.type, user): OLD for user in ("alice", "bob")}
    delta = MetadataDelta(MetadataImage(scram=ScramImage(stored)))
    delta.scram().put((SCRAM_SHA_512.type, "alice"), credential)
    image = MetadataImage(scram=ScramImage(delta.scram().apply()))
    revocation.RevocationPublisher([harness.server]).on_metadata(delta, image, LoaderManifest(False))


@pytest.mark.parametrize("credential", [None, OLD._replace(stored_key=b"new")])
async def test_only_the_revoked_user_is_disconnected_even_during_its_login(credential):
    async with serving() as harness:
        alice, bob = [await begin_login(harness, user) for user in ("alice", "bob")]
        change_alice(harness, credential)
        assert await alice.is_closed()
        bob.send(b"astill")
        assert await bob.receive() == b"still"


@pytest.mark.parametrize("completes", [True, False])
async def test_a_started_request_has_a_grace_period_and_no_other_starts(monkeypatch, completes):
    monkeypatch.setattr(revocation, "GRACE_S", DEADLINE_S if completes else 0)
    async with serving() as harness:
        alice = await begin_login(harness, "alice")
        alice.send(b"hfirst", b"aqueued")
        await until(lambda: b"hfirst" in harness.toy.started)
        change_alice(harness, None)
        if completes:
            harness.toy.future(b"first").set_result(b"done")
            assert await alice.receive() == b"done"
        assert await alice.is_closed()
        assert b"aqueued" not in harness.toy.started
