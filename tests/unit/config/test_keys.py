import re

from config.broker_changes import STORE_KEYS
from config.definition import ConfigKey, Effect
from config.dynamic import TOPIC_SYNONYMS
from config.keys import (
    BROKER_KEYS,
    CLIENT_METRICS_KEYS,
    GROUP_KEYS,
    OWN_KEYS,
    REFUSALS,
    REFUSED_UNKNOWN_KEYS,
    TOPIC_KEYS,
)
from config.node_config import DERIVED_ATTRIBUTES
from docs.generators.config_document import ROOT, attributes_module, configuration_document

ALL_KEYS: list[ConfigKey] = [
    *BROKER_KEYS.values(),
    *TOPIC_KEYS.values(),
    *GROUP_KEYS.values(),
    *CLIENT_METRICS_KEYS.values(),
]


def test_has_every_key_of_kafka() -> None:
    shown = [key for key in BROKER_KEYS.values() if not key.internal and key.name not in OWN_KEYS]
    assert len(shown) == 350
    assert len([key for key in TOPIC_KEYS.values() if not key.internal]) == 37
    assert len([key for key in GROUP_KEYS.values() if not key.internal and key.name not in OWN_KEYS]) == 21
    assert len(CLIENT_METRICS_KEYS) == 3


def test_every_default_is_allowed() -> None:
    for key in ALL_KEYS:
        if key.default is not None:
            assert key.problem_with(key.default) is None, key


def test_every_key_is_explained_in_a_sentence() -> None:
    for key in ALL_KEYS:
        assert re.fullmatch(r"[A-Z].{20,}\.", key.documentation), key.name


def test_every_refusal_has_a_reason() -> None:
    reasons = {key.reason for key in ALL_KEYS if key.effect is Effect.REFUSE}
    assert reasons <= REFUSALS.keys()
    assert set(REFUSED_UNKNOWN_KEYS.values()) <= REFUSALS.keys()
    assert not any(key.reason for key in ALL_KEYS if key.effect is not Effect.REFUSE)


# They choose among equivalent components of a Java runtime.
HARMLESS = {
    "sasl.kerberos.kinit.cmd",
    "sasl.kerberos.min.time.before.relogin",
    "sasl.kerberos.ticket.renew.jitter",
    "sasl.kerberos.ticket.renew.window.factor",
    "sasl.login.connect.timeout.ms",
    "sasl.login.refresh.buffer.seconds",
    "sasl.login.refresh.min.period.seconds",
    "sasl.login.refresh.window.jitter",
    "sasl.login.retry.backoff.max.ms",
    "sasl.login.retry.backoff.ms",
    "ssl.keymanager.algorithm",
    "ssl.protocol",
    "ssl.secure.random.implementation",
    "ssl.trustmanager.algorithm",
}


def test_security_keys_are_never_silently_ignored() -> None:
    for key in BROKER_KEYS.values():
        if key.name.startswith(("ssl.", "sasl.", "authorizer.", "principal.")):
            assert (key.effect is Effect.NONE) is (key.name in HARMLESS), key.name


def test_attributes_are_distinct() -> None:
    attributes = [key.attribute for key in BROKER_KEYS.values()]
    assert len(set(attributes)) == len(attributes)
    assert set(attributes) >= DERIVED_ATTRIBUTES


def test_generated_files_are_fresh() -> None:
    assert (ROOT / "config" / "attributes.py").read_text() == attributes_module(), "stale: run `make docs`"
    document = (ROOT / "docs/reference/configuration.md").read_text()
    assert document == configuration_document(), "stale: run `make docs`"


# Keys that config/ itself uses. They end up in NodeConfig attributes with other names.
USED_BY_CONFIG = {
    "barnabas.backup.generation",
    "group.streams.max.standby.replicas",
    "broker.id",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "log.dir",
    "log.flush.scheduler.interval.ms",
    "log.retention.hours",
    "log.retention.minutes",
    "log.roll.hours",
    "log.roll.jitter.hours",
    "authorizer.class.name",
    "console.base.path",
    "console.host",
    "console.port",
    "gateway.allowed.hosts",
    "gateway.host",
    "gateway.registry.config",
    "gateway.registry.port",
    "gateway.rest.config",
    "gateway.rest.https.enable",
    "gateway.rest.normalize.keys",
    "gateway.rest.port",
    "process.roles",
    "remote.log.metadata.manager.impl.prefix",
    "remote.log.storage.manager.class.name",
    "remote.log.storage.manager.impl.prefix",
    "remote.log.storage.system.enable",
    "security.inter.broker.protocol",
}


# Keys that code already reads for a feature that is not served: an unstable version of InitProducerId.
READ_AHEAD = {
    "transaction.partition.verification.enable",
    "transaction.two.phase.commit.enable",
}


def test_the_keys_with_effect_are_those_that_are_read() -> None:
    """The table must mark a key as supported exactly if some code reads it."""
    packages = ("broker", "client", "credentials", "protocol", "zookeeper/discovery")
    paths = [path for package in packages for path in (ROOT / package).rglob("*.py")]
    # The broker takes the names of some keys from these files, which it shares with the commands.
    paths += [ROOT / "config/dead_letters.py", ROOT / "config/apply_messages.py", ROOT / "config/migration.py"]
    paths += [ROOT / "config/protection.py"]
    # The keys in these files take effect in `doctor`.
    paths += [ROOT / "config/durability_keys.py", ROOT / "config/retention_hold.py", ROOT / "config/backup_secret.py"]
    paths += [ROOT / "admin/diagnosis/setups.py"]
    sources = "\n".join(path.read_text() for path in paths)
    # The limits of tiered topics are read in pairs, as NAME.ms and NAME.bytes.
    pairs = re.findall(r'values\[f"([a-z.]+)\{unit\}"\]', (ROOT / "config/tiered_topics.py").read_text())
    sources += "".join(f'\n"{name}{unit}"' for name in pairs for unit in ("ms", "bytes"))
    words = set(re.findall(r"[a-z_]+", sources)) | set(re.findall(r'"([a-z.]+)"', sources))
    quoted = set(re.findall(r'"([a-z0-9.]+)"', sources))
    promised_to_topics = {key.name for key in TOPIC_KEYS.values() if key.effect is Effect.EFFECT}
    assert sorted(promised_to_topics - quoted) == [], "these promise an effect on topics, and nothing reads them"
    used_for_topics = {
        synonym.name
        for name, synonyms in TOPIC_SYNONYMS.items()
        for synonym in synonyms
        if TOPIC_KEYS[name].effect is Effect.EFFECT
    }
    promised_to_groups = {key.name for key in GROUP_KEYS.values() if key.effect is Effect.EFFECT}
    assert sorted(promised_to_groups - quoted) == [], "these promise an effect on groups, and nothing reads them"
    used_for_groups = {
        f"group.{kind}{bound}.{setting}"
        for kind, _, setting in (name.partition(".") for name in promised_to_groups)
        for bound in ("", ".min", ".max")
    }
    read = {key.name for key in BROKER_KEYS.values() if key.attribute in words or key.name in words}
    read |= used_for_topics | used_for_groups | USED_BY_CONFIG | STORE_KEYS
    promised = {key.name for key in BROKER_KEYS.values() if key.effect is Effect.EFFECT}
    assert sorted(promised - read) == [], "these promise an effect, and nothing reads them"
    read_of_config = set(re.findall(r"\bconfig\.([a-z_]+)", sources))
    denied = {key.name for key in BROKER_KEYS.values() if key.effect is Effect.NONE and key.attribute in read_of_config}
    assert sorted(denied - READ_AHEAD) == [], "these are said to have no effect, and something reads them"
