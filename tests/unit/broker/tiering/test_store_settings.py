"""`barnabas.tiered.url` and the keys of Aiven's plug-in."""

import os
from dataclasses import replace

import pytest

from broker.environment.errors import StartupError
from broker.tiering.store_settings import store_settings, tiered_location
from config.definition import ConfigError
from config.properties import load_node_config
from config.tiered_storage import AIVEN_PLUGIN, SYSTEM_ENABLE
from config.variables import taken_from_environment
from storage.remote.location import StoreLocation

URL = "barnabas.tiered.url=s3://b/p"
ENDPOINT = "http://127.0.0.1:1"


def aiven(backend, *settings, prefix="rsm.config."):
    return [
        f"{SYSTEM_ENABLE}=true",
        f"remote.log.storage.manager.class.name={AIVEN_PLUGIN}",
        f"remote.log.storage.manager.impl.prefix={prefix}",
        f"{prefix}storage.backend.class=io.aiven.kafka.tieredstorage.storage.{backend}",
        *(prefix + each for each in settings),
    ]


@pytest.mark.parametrize(
    ("overrides", "expected"),
    [
        ([URL], StoreLocation("s3", "b", "p/")),
        (
            [f"{URL}?region=url", "rsm.config.storage.s3.region=key", f"rsm.config.storage.s3.endpoint.url={ENDPOINT}"],
            StoreLocation("s3", "b", "p/", region="url", endpoint=ENDPOINT),
        ),
        (
            aiven("filesystem.FileSystemStorage", "storage.root=objects", "key.prefix=a-", prefix="mine."),
            StoreLocation("file", os.path.abspath("objects"), "a-"),
        ),
        (
            aiven(
                "s3.S3Storage",
                "storage.s3.bucket.name=b",
                "storage.s3.path.style.access.enabled=false",
                "storage.s3.api.call.attempt.timeout=1500",
                "storage.aws.access.key.id=i",
                "storage.aws.secret.access.key=s",
            ),
            StoreLocation("s3", "b", path_style=False, timeout_s=1.5, access_key_id="i", secret_key="s"),
        ),
        (
            aiven("gcs.GcsStorage", "storage.gcs.bucket.name=b", "storage.gcs.credentials.path=/key.json"),
            StoreLocation("gs", "b", credentials_file="/key.json"),
        ),
        (
            aiven(
                "azure.AzureBlobStorage",
                "storage.azure.container.name=c",
                "storage.azure.connection.string=AccountName=a;AccountKey=k==;EndpointSuffix=example.invalid",
            ),
            StoreLocation("az", "c", account="a", secret_key="k==", endpoint="https://a.blob.example.invalid"),
        ),
    ],
)
def test_store_locations_are_parsed(overrides, expected):
    config, warnings = load_node_config(overrides=overrides)
    assert (config.is_tiering_enabled, warnings) == (True, [])
    assert tiered_location(config) == expected


@pytest.mark.parametrize(
    ("overrides", "message"),
    [
        ([f"{SYSTEM_ENABLE}=true"], "no store is configured: nothing would be copied. Set barnabas.tiered.url"),
        ([f"{SYSTEM_ENABLE}=true", "remote.log.storage.manager.class.name=a.B"], "a.B is not supported"),
        ([URL, "remote.log.metadata.manager.class.name=a.B"], "Java classes are not loaded"),
        ([URL, "rsm.config.key.prefix=q/"], "both name the store"),
        ([URL, "rsm.config.chunk.size=0"], r"rsm.config.chunk.size = 0: .* \(--override\)"),
        ([URL, "rsm.config.segment.format=iceberg"], "segment.format = iceberg"),
        ([URL, "rsm.config.encryption.enabled=true"], "encryption.key.pair.id must be one of"),
        ([URL, "rsm.config.encryption.key.pairs=k"], "pairs.k.public.key.file is not set"),
        ([URL, "rsm.config.storage.aws.access.key.id=i"], "must be set together"),
        (aiven("s3.S3Storage"), "storage.s3.bucket.name is not set"),
        (aiven("Other"), "storage.backend.class must be one of"),
    ],
)
def test_settings_that_cannot_work_prevent_the_start(overrides, message):
    with pytest.raises(ConfigError, match=message):
        load_node_config(overrides=overrides)


def test_an_invalid_url_names_its_key():
    with pytest.raises(StartupError, match=r"^barnabas.tiered.url \(--override\): expected a URL"):
        tiered_location(load_node_config(overrides=["barnabas.tiered.url=bucket"]).config)


def test_tiering_can_be_switched_off():
    assert not load_node_config().config.is_tiering_enabled
    assert not load_node_config(overrides=[URL, f"{SYSTEM_ENABLE}=false"]).config.is_tiering_enabled
    config, warnings = load_node_config(overrides=aiven("s3.S3Storage"), insecure_ignore=[SYSTEM_ENABLE])
    assert not config.is_tiering_enabled
    assert warnings == [f"{SYSTEM_ENABLE} is ignored as asked; nothing is copied to remote storage"]


def test_a_controller_needs_no_store():
    quorum = [
        "controller.quorum.voters=1@127.0.0.1:9093",
        "controller.listener.names=C",
        "listeners=C://127.0.0.1:9093",
    ]
    overrides = ["process.roles=controller", "node.id=1", *quorum, f"{SYSTEM_ENABLE}=true"]
    assert load_node_config(overrides=overrides).config.is_tiering_enabled


def test_typos_and_tuning_keys_are_reported():
    overrides = [URL, "rsm.config.encryption.enable=true", "rsm.config.storage.s3.multipart.upload.part.size=1"]
    typo, tuning = load_node_config(overrides=overrides).warnings
    assert "rsm.config.encryption.enable" in typo
    assert tuning == "set, but without effect: rsm.config.storage.s3.multipart.upload.part.size"


def test_environment_variables_work_and_their_secrets_are_not_logged():
    environ = {
        "KAFKA_BARNABAS_TIERED_URL": "s3://b/private",
        "KAFKA_RSM_CONFIG_KEY_PREFIX_MASK": "true",
        "KAFKA_RSM_CONFIG_STORAGE_AWS_ACCESS_KEY_ID": "SECRET",
        "KAFKA_RSM_CONFIG_STORAGE_AWS_SECRET_ACCESS_KEY": "SECRET",
    }
    config = load_node_config(environ=environ).config
    settings = store_settings(config)
    assert replace(settings.location, access_key_id=None) == StoreLocation("s3", "b", "private/", secret_key="SECRET")
    assert "SECRET" not in taken_from_environment(config)
    assert settings.mask(f"{settings.location}: down") == "s3://b/<prefix>: down"
