"""The audit log of a real node: a line for each change that the commands make, and none for anything else."""

from __future__ import annotations

import re

from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit
from config.authorizer import STANDARD
from protocol.extensions.files import AUDIT_HISTORY
from protocol.ids import TopicPartition
from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.queues import new_queue
from tests.support.wire import produce

SETTINGS = {"authorizer.class.name": STANDARD, "super.users": "User:ANONYMOUS"}
LINE = re.compile(r" audit +principal=User:ANONYMOUS address=127\.0\.0\.1 client_id=\S+ action=(.*)")
SECRET = "listener.name.plaintext.ssl.key.password"
ACL = (
    "permission=ALLOW acl_principal=User:bob host=* operation=WRITE resource_type=TOPIC pattern=LITERAL resource=orders"
)


def test_each_change_is_logged_once_with_its_sender_and_without_secrets(tmp_path):
    (tmp_path / "password").write_text("s3cret-password\n")
    with running_node(tmp_path / "node", SETTINGS) as node, Client(parse_addresses(node.bootstrap)) as client:
        run = Commands(node.bootstrap)
        run.text("topic create orders -p 1 -c retention.ms=-1")
        run.refusal("topic create orders")
        for value in (b"a", b"b", b"c"):
            assert not produce(node.bootstrap, "orders", value)
        new_queue(client, "workers", "orders")
        commit(client, "ordinary", {TopicPartition("orders", 0): 1})
        for line in (
            "topic alter orders -p 2 -y",
            "config set topic orders segment.ms=600000",
            "config set topic orders segment.ms=600000",
            "topic alter orders --unset segment.ms --unset flush.ms -c retention.ms=-1",
            f"config set broker 1 {SECRET}=s3cret-key",
            f"config set broker 1 {SECRET}=s3cret-too",
            *["acl allow User:bob write topic orders"] * 2,
            "acl remove User:bob -y",
            f"user create bob --mechanism SCRAM-SHA-512 --password-file {tmp_path}/password",
            "user delete bob -y",
            *["quota set user bob producer_byte_rate=1000"] * 2,
            "group seek readers -t orders --to start -y",
            *["group seek readers -t orders --to end -y"] * 2,
            "group seek others -t orders --to start -y",
            "group seek workers -t orders:0 --to end -y",
            "group delete-offsets readers -t orders -y",
            "kafka-consumer-groups --delete-offsets --group ordinary --topic orders:1",
            "group delete others -y",
            "group delete-offsets workers -t orders -y",
            *(f"topic trim orders -p 0 --before {offset} -y" for offset in (1, 1, 2, 3)),
            "topic delete orders -y",
            "kafka-configs --alter --broker-logger 1 --add-config audit=ERROR",
            "topic create unseen",
            *["kafka-configs --alter --broker-logger 1 --delete-config audit"] * 2,
        ):
            run.text(line)
        history = [each for each in run.rows("cluster audit") if not each["fields"].get("topic", "").startswith("__")]
        assert node.stop() == 0
    assert b"s3cret" not in (node.data / AUDIT_HISTORY).read_bytes()
    # The history has each deletion at once, and does not depend on log levels.
    assert [each["action"] for each in history[-7:]] == [
        *["delete-records"] * 3,
        *["delete-topic", "alter-log-levels", "create-topic", "alter-log-levels"],
    ]
    text = node.log_text()
    assert "s3cret" not in text
    assert [re.sub(r" topic_id=\S+", "", each) for each in LINE.findall(text) if "topic=__" not in each] == [
        "create-topic topic=orders partitions=1 replication_factor=1 set:retention.ms=-1",
        "set-share-offsets group=workers topic=orders offsets=0:0 old_offsets=0:none",
        "add-partitions topic=orders partitions=2 old_partitions=1",
        'alter-settings topic=orders set:segment.ms=600000 old:segment.ms="<default>"',
        'alter-settings topic=orders unset:segment.ms="" old:segment.ms=600000',
        f'alter-settings broker=1 set:{SECRET}="<hidden>" old:{SECRET}="<default>"',
        f'alter-settings broker=1 set:{SECRET}="<hidden>" old:{SECRET}="<hidden>"',
        f"create-acl {ACL}",
        f"delete-acl {ACL}",
        "set-credential user=bob mechanism=SCRAM-SHA-512",
        "delete-credential user=bob mechanism=SCRAM-SHA-512",
        'alter-quotas user=bob set:producer_byte_rate=1000.0 old:producer_byte_rate="<default>"',
        "set-offsets group=readers topic=orders offsets=0:0,1:0 old_offsets=0:none,1:none",
        "set-offsets group=readers topic=orders offsets=0:3 old_offsets=0:0",
        "set-offsets group=others topic=orders offsets=0:0,1:0 old_offsets=0:none,1:none",
        "set-share-offsets group=workers topic=orders offsets=0:3 old_offsets=0:0",
        "delete-offsets group=readers topic=orders partitions=0,1",
        "delete-group group=others",
        "delete-share-offsets group=workers topic=orders",
        "delete-records topic=orders before=0:1 requests=1",
        "delete-topic topic=orders",
        "alter-log-levels broker=1 set:audit=ERROR",
        'alter-log-levels broker=1 unset:audit=""',
        "delete-records topic=orders before=0:3 requests=2",
    ]
