"""A node's keys and certificates: errors that prevent a start, and changes while listeners are open."""

from __future__ import annotations

import asyncio
import datetime
import itertools
import os
import ssl
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from broker.environment.environment import real_environment
from broker.environment.errors import StartupError
from broker.metadata.image import MetadataImage
from broker.node import node_security
from broker.node.node_security import NodeSecurity
from broker.security import listener_security
from broker.security.tls_state import check_inter_broker, load_tls_state
from config.definition import ConfigError
from config.dynamic import ConfigLayers
from config.node_config import NodeConfig
from config.properties import load_node_config
from credentials import outgoing
from credentials.errors import CredentialsError
from credentials.trial import check_handshake
from protocol.extensions.tags import Tag
from storage.files import DiskFiles
from tests.support.certificates import Authority, pem_file
from tests.support.waiting import until

AUTHORITY = Authority()
LISTENERS = ["listeners=SSL://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093"]
CLUSTER = ["controller.quorum.voters=1@127.0.0.1:9093,2@127.0.0.1:9094", "process.roles=broker,controller", "node.id=1"]
CLUSTER += ["controller.listener.names=CONTROLLER", "inter.broker.listener.name=SSL"]
CLUSTER += ["listener.security.protocol.map=SSL:SSL,CONTROLLER:PLAINTEXT"]


def config_of(properties: Mapping[str, str], *more: str) -> NodeConfig:
    texts = [f"{key}={text}" for key, text in properties.items()]
    return load_node_config(overrides=[*LISTENERS, *more, *texts]).config


@asynccontextmanager
async def secured(properties: Mapping[str, str], *more: str) -> AsyncIterator[tuple[NodeSecurity, ConfigLayers]]:
    config, environment = config_of(properties, *more), real_environment()
    security = NodeSecurity(config, environment, MetadataImage)
    security.start()
    try:
        yield security, ConfigLayers(config)
    finally:
        await security.stop()
        environment.executor.close()


def is_trusted(security: NodeSecurity, layers: ConfigLayers, authority: Authority) -> bool:
    """Whether a client that trusts the authority can connect to the listener SSL."""
    [endpoint] = layers.static.broker_listeners
    client = outgoing.Outgoing("SSL", {**authority.trust, "ssl.endpoint.identification.algorithm": ""}).tls()
    server = security.incoming(endpoint).tls()
    assert client is not None and server is not None
    try:
        check_handshake(client, server)
    except CredentialsError:
        return False
    return True


async def test_a_node_without_security_has_open_listeners_and_starts_no_task() -> None:
    config, environment = load_node_config().config, real_environment()
    security = NodeSecurity(config, environment, MetadataImage)
    assert security.to_brokers is security.to_controllers is outgoing.OPEN
    assert {security.incoming(endpoint) for endpoint in config.listeners} == {listener_security.OPEN}
    security.start()
    assert len(asyncio.all_tasks()) == 1
    environment.executor.close()


def test_a_listener_without_a_key_stops_the_start() -> None:
    with pytest.raises(StartupError, match=r"^listener SSL: ssl\.keystore\.location is not set"):
        NodeSecurity(config_of({}), real_environment(), MetadataImage)


async def test_a_listener_may_have_keys_of_its_own() -> None:
    own = Authority()
    others = {f"listener.name.ssl.{key}": text for key, text in own.identity().items()}
    async with secured({**AUTHORITY.identity(), **others}) as (security, layers):
        assert is_trusted(security, layers, own)
        assert not is_trusted(security, layers, AUTHORITY)


def test_brokers_that_would_not_accept_each_other_do_not_start() -> None:
    distrusting = {**AUTHORITY.identity(), **Authority().trust}
    with pytest.raises(StartupError, match="brokers would not accept each other with these stores: its certificate is"):
        NodeSecurity(config_of(distrusting, *CLUSTER), real_environment(), MetadataImage)
    NodeSecurity(config_of({**AUTHORITY.identity(), **AUTHORITY.trust}, *CLUSTER), real_environment(), MetadataImage)


async def test_a_key_store_of_both_directions_is_read_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Decrypting a key takes many milliseconds."""
    monkeypatch.setattr(node_security, "CHECK_INTERVAL_S", 0.01)
    file, read = tmp_path / "key.pem", DiskFiles.read_bytes
    file.write_text(pem_file(AUTHORITY.issue()))
    paths: list[str] = []

    def noted(files: DiskFiles, path: str) -> bytes:
        paths.append(path)
        return read(files, path)

    monkeypatch.setattr(DiskFiles, "read_bytes", noted)
    store = {"ssl.keystore.type": "PEM", "ssl.keystore.location": str(file), **AUTHORITY.trust}
    async with secured(store, *CLUSTER) as (security, _):
        assert paths == [str(file)]
        before = security.to_brokers.tls()
        os.utime(file, (1, 1))
        await until(lambda: security.to_brokers.tls() is not before)
        assert paths == [str(file)] * 2


async def test_files_that_change_are_read_anew(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(node_security, "CHECK_INTERVAL_S", 0.01)
    file, successor = tmp_path / "key.pem", Authority()
    file.write_text(pem_file(AUTHORITY.issue()))
    store = {"ssl.keystore.type": "PEM", "ssl.keystore.location": str(file)}
    async with secured(store) as (security, layers):
        file.write_text("half of it")
        os.utime(file, (1, 1))
        await until(lambda: "its old keys and certificates stay in use" in caplog.text)
        assert is_trusted(security, layers, AUTHORITY)
        file.write_text(pem_file(successor.issue()))
        os.utime(file, (2, 2))
        await until(lambda: is_trusted(security, layers, successor))


async def test_stores_change_with_the_configuration() -> None:
    successor = Authority()
    new = {f"listener.name.ssl.{key}": text for key, text in successor.identity().items()}
    async with secured(AUTHORITY.identity()) as (
        security,
        layers,
    ):
        changed = layers.with_dynamic({}, new)
        await security.check(changed.effective)
        assert is_trusted(security, layers, AUTHORITY)
        security.reconfigure(changed)
        await until(lambda: is_trusted(security, layers, successor))


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (AUTHORITY.identity(organization_name="Other"), "the new certificate is that of .*O=Other"),
        (AUTHORITY.identity("localhost"), r"the new certificate lacks 127\.0\.0\.1, which the old one has"),
        (AUTHORITY.trust, "adding one needs a restart"),
        ({"ssl.keystore.location": "/key"}, "exclude each other"),
    ],
)
async def test_a_listener_cannot_change_its_identity(change: dict[str, str], message: str) -> None:
    async with secured(AUTHORITY.identity()) as (security, layers):
        new = {f"listener.name.ssl.{key}": text for key, text in change.items()}
        with pytest.raises(ConfigError, match=message):
            await security.check(layers.with_dynamic({}, new).effective)


CONTROLLERS_OVER_TLS = [*CLUSTER, "listener.security.protocol.map=SSL:PLAINTEXT,CONTROLLER:SSL"]
BROKER_ONLY = ["process.roles=broker", "node.id=3", "listeners=SSL://127.0.0.1:9092"]


@pytest.mark.parametrize("role", [[], BROKER_ONLY], ids=["controller", "broker"])
@pytest.mark.parametrize("store", ["key", "trust"])
async def test_a_renewal_cannot_cut_a_node_off_from_the_controllers(
    role: list[str], store: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(node_security, "CHECK_INTERVAL_S", 0.01)
    successor, files = Authority(), {name: tmp_path / f"{name}.pem" for name in ("key", "trust")}
    old_ca, new_ca = (each.trust["ssl.truststore.certificates"] for each in (AUTHORITY, successor))
    new_key = pem_file(successor.issue())
    files["key"].write_text(pem_file(AUTHORITY.issue()))
    files["trust"].write_text(old_ca)
    stores = {f"ssl.{name}store.location": str(file) for name, file in files.items()}
    stores |= {"ssl.keystore.type": "PEM", "ssl.truststore.type": "PEM", "ssl.client.auth": "required"}
    times = itertools.count(1)

    def write(name: str, text: str) -> None:
        draft, modified = tmp_path / "draft", next(times)
        draft.write_text(text)
        os.utime(draft, (modified, modified))
        draft.replace(files[name])

    async with secured(stores, *CONTROLLERS_OVER_TLS, *role) as (security, _):

        async def renew(name: str, text: str) -> None:
            before = security.to_controllers.tls()
            write(name, text)
            await until(lambda: security.to_controllers.tls() is not before)

        first, original = security.to_controllers.tls(), files[store].read_text()
        write(store, new_key if store == "key" else new_ca)
        await until(lambda: "this node and the controllers would not accept each other" in caplog.text)
        assert security.to_controllers.tls() is first
        for name, text in ((store, original), ("trust", old_ca + new_ca), ("key", new_key), ("trust", new_ca)):
            await renew(name, text)


async def test_a_controller_that_trusts_only_its_peers_starts_and_renews() -> None:
    async with secured({**AUTHORITY.identity(), **Authority().trust}, *CONTROLLERS_OVER_TLS) as (security, layers):
        new = {f"listener.name.controller.{key}": text for key, text in AUTHORITY.identity().items()}
        await security.check(layers.with_dynamic({}, new).effective)


def test_an_expired_certificate_does_not_prevent_its_renewal() -> None:
    yesterday = datetime.datetime.now(datetime.UTC) - datetime.timedelta(days=1)
    expired, valid, foreign = (
        load_tls_state({**identity, **AUTHORITY.trust}, outgoing.read_file)
        for identity in (AUTHORITY.identity(not_after=yesterday), AUTHORITY.identity(), Authority().identity())
    )
    check_inter_broker(expired, valid)
    for old, new in ((expired, foreign), (expired, expired), (valid, expired)):
        with pytest.raises(CredentialsError, match="brokers would not accept each other"):
            check_inter_broker(old, new)


async def test_an_upcoming_certificate_expiry_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    soon = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=3)
    async with secured(AUTHORITY.identity(not_after=soon)):
        await until(lambda: f"listener SSL: its certificate ends on {soon.date()}" in caplog.text)


@pytest.mark.parametrize(("key", "mode"), [("", ssl.CERT_NONE), ("listener.name.ssl.", ssl.CERT_REQUIRED)])
async def test_sasl_clients_need_no_certificate_unless_the_listener_requires_one(
    key: str, mode: ssl.VerifyMode
) -> None:
    users = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="x";'
    properties = {
        "listener.security.protocol.map": "SSL:SASL_SSL,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name": "SSL",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.ssl.plain.sasl.jaas.config": users,
        f"{key}ssl.client.auth": "required",
    }
    async with secured({**AUTHORITY.identity(), **AUTHORITY.trust, **properties}) as (security, layers):
        [endpoint] = layers.static.broker_listeners
        context = security.incoming(endpoint).tls()
        assert context is not None and context.verify_mode is mode


@pytest.mark.parametrize("days", [-1, 1])
async def test_an_expired_certificate_of_the_controller_listener_is_known_until_it_is_renewed(days: int) -> None:
    end = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=days)
    stores = {**AUTHORITY.identity(not_after=end), **AUTHORITY.trust}
    async with secured(stores, *CONTROLLERS_OVER_TLS) as (security, layers):
        assert (Tag.CERTIFICATE_EXPIRED in security.voter_conditions()) is (days < 0)
        new = {f"listener.name.controller.{key}": text for key, text in AUTHORITY.identity().items()}
        security.reconfigure(layers.with_dynamic({}, new))
        await until(lambda: Tag.CERTIFICATE_EXPIRED not in security.voter_conditions())
