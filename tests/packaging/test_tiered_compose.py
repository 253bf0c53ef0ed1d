"""docker-compose.tiered.yml as far as it goes without Docker."""

import re

import pytest
import yaml

from broker.tiering.store_settings import tiered_location
from config.properties import load_node_config
from tests.packaging.test_compose import ROOT, image_environment

pytestmark = pytest.mark.extended


def test_the_node_has_the_bucket_and_the_keys_of_the_s3_server():
    text = re.sub(r"\$\{\w+:-([^}]*)\}", r"\1", (ROOT / "docker-compose.tiered.yml").read_text())
    services = yaml.safe_load(text)["services"]
    server, environ = services["s3"], {name: str(value) for name, value in services["node"]["environment"].items()}
    config, warnings = load_node_config(None, {**image_environment(), **environ})
    location = tiered_location(config)
    assert (config.is_tiering_enabled, warnings, location.endpoint) == (True, [], "http://s3:9000")
    assert f"mkdir -p /data/{location.bucket} " in server["entrypoint"][-1]
    assert environ["AWS_ACCESS_KEY_ID"] == server["environment"]["MINIO_ROOT_USER"]
    assert environ["AWS_SECRET_ACCESS_KEY"] == server["environment"]["MINIO_ROOT_PASSWORD"]
    assert all(port.startswith("127.0.0.1:") for service in services.values() for port in service["ports"])
