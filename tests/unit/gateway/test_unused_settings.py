"""Each setting of a service works, or a warning names it."""

import pytest

from config.services import REGISTRY, REST
from gateway.registry.serving import KEYS as REGISTRY_KEYS
from gateway.rest.serving import KEYS as REST_KEYS
from gateway.unused_settings import unused_settings

TLS, SASL = {"client.security.protocol": "SSL"}, {"client.security.protocol": "SASL_PLAINTEXT"}
WITH_REGISTRY = {"schema.registry.url": "http://127.0.0.1:1"}


def unused(api, properties, has_https=False, is_on_node=False, has_logins=False):
    own = REGISTRY_KEYS if api is REGISTRY else REST_KEYS
    return unused_settings(api, properties, own, has_https=has_https, is_on_node=is_on_node, has_logins=has_logins)


@pytest.mark.parametrize(
    "key",
    [
        *("debug", "ssl.keystore.reload", "inter.instance.headers.whitelist", "kafkastore.ssl.provider"),
        *("kafkastore.sasl.kerberos.kinit.cmd", "kafkastore.request.timeout.ms", "access.control.skip.options"),
    ],
)
def test_a_key_without_effect_is_named_although_its_neighbours_work(key):
    assert unused(REGISTRY, {"kafkastore.security.protocol": "SASL_SSL", key: "1"}, has_https=True) == [key]


@pytest.mark.parametrize(
    ("key", "needed"),
    [
        ("client.ssl.truststore.location", TLS),
        ("client.sasl.jaas.config", SASL),
        ("client.ssl.truststore.location", {**SASL, "client.sasl.mechanism": "OAUTHBEARER"}),
        ("ssl.truststore.location", WITH_REGISTRY),
        ("basic.auth.user.info", WITH_REGISTRY),
        ("schema.registry.max.retries", WITH_REGISTRY),
        ("sasl.jaas.config", {**WITH_REGISTRY, "basic.auth.credentials.source": "SASL_INHERIT"}),
    ],
)
def test_a_key_that_depends_on_another_is_named_without_it(key, needed):
    assert (unused(REST, {key: "1"}), unused(REST, {key: "1", **needed})) == ([key], [])


def test_certificates_need_https_and_a_node_has_its_own_listeners():
    properties = {"ssl.keystore.location": "a", "listeners": "b", "client.request.timeout.ms": "1"}
    assert unused(REST, properties) == ["ssl.keystore.location"]
    assert unused(REST, properties, has_https=True, is_on_node=True) == ["listeners"]


def test_a_proxy_whose_users_log_in_has_no_use_for_its_own_credentials():
    assert unused(REST, {**SASL, "client.sasl.jaas.config": "a"}, has_logins=True) == ["client.sasl.jaas.config"]
