"""Runs `apply` and `export` in this process, and generates clusters without them."""

import json
import random
import re

from client.acls import Entry, Pattern, create_acls
from client.addresses import parse_addresses
from client.client import Client
from client.configs import BROKER, GROUP, Resource, alter_configs
from client.quotas import alter_quotas
from client.topics import NewTopic, create_topic
from client.users import NewPassword, alter_passwords
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.sasl.scram import MECHANISMS
from tests.support.kafka_commands import Commands

WITH_ACLS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
TOPIC_NAMES = ("no", "010", "1.10", "null", "true", "orders", "a-b", "_", "1e3", "2026-01-01", "0x1F")
NAMES = (*TOPIC_NAMES, "<<", "a b", "it's", 'say "x"', "ü: #", "x\\y", "\x85\u2028", "\x1b[31m", "~", "topic", "shop.")
SETTINGS = {
    "retention.ms": ("-1", "9223372036854775807", "0100000"),
    "cleanup.policy": ("compact", "delete,compact"),
    "min.cleanable.dirty.ratio": ("0.10", "1e-4"),
    "preallocate": ("FALSE",),
    "compression.type": ("zstd",),
}


class Target:
    """A cluster, and a folder for its files."""

    def __init__(self, bootstrap, folder, registry_url=None):
        self.bootstrap, self.folder = bootstrap, folder
        self.commands = Commands(bootstrap)
        self.registry = f" --schema-registry {registry_url}" if registry_url else ""

    def client(self):
        return Client(parse_addresses(self.bootstrap))

    def apply(self, text, options=""):
        (self.folder / "cluster.yaml").write_bytes(text.encode() if isinstance(text, str) else text)
        return self.commands.run(f"apply {self.folder}/cluster.yaml {options}{self.registry}")

    def export(self):
        done = self.commands.run(f"export{self.registry or ' --no-schemas'}")
        assert done.code == 0, done.errors
        return re.sub(r"\A(#.*\n)*", "", done.out)


def rows(done):
    return [json.loads(line) for line in done.out.splitlines()]


def generate(client, seed):
    """Fills a cluster through the client's calls. Returns the number of topics, users and groups."""
    draw = random.Random(seed)
    topics, users, groups = draw.sample(TOPIC_NAMES, 5), draw.sample(NAMES, 5), draw.sample(NAMES, 3)
    for name in topics:
        config = {key: draw.choice(SETTINGS[key]) for key in draw.sample(sorted(SETTINGS), draw.randrange(4))}
        create_topic(client, NewTopic(name, draw.randint(1, 3), configs=config))
    alter_configs(client, Resource(BROKER, ""), {"log.retention.ms": str(draw.randrange(10**9, 10**10))})
    for name in groups:
        alter_configs(client, Resource(GROUP, name), {"consumer.session.timeout.ms": str(draw.randrange(45000, 60000))})
    for name in users:
        for each in draw.sample(sorted(MECHANISMS), draw.randint(1, 2)):
            alter_passwords(client, name, {MECHANISMS[each]: NewPassword("secret", 4096)})
        entity = draw.choice([{"user": name}, {"user": name, "client-id": None}, {"user": None, "client-id": name}])
        key, value = draw.choice([("producer_byte_rate", 2.0**40), ("request_percentage", 100 + draw.random())])
        alter_quotas(client, entity, {key: value})
        kind, names = draw.choice([(ResourceType.TOPIC, TOPIC_NAMES), (ResourceType.GROUP, NAMES)])
        pattern = Pattern(kind, draw.choice(names), draw.choice([PatternType.LITERAL, PatternType.PREFIXED]))
        host, permission = draw.choice(["*", "10.0.0.7"]), draw.choice([Permission.ALLOW, Permission.DENY])
        operations = draw.sample([Operation.READ, Operation.DESCRIBE, Operation.ALL], 2)
        principal = f"User:{name if name.strip() == name else 'x'}"
        create_acls(client, pattern, [Entry(principal, host, each, permission) for each in operations])
    return len(topics), len(users), len(groups)
