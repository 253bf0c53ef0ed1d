"""Kafka's names for the request log and the state change log work on a running node."""

import re
from contextlib import closing

from kafka import KafkaAdminClient, KafkaProducer
from kafka.admin import AlterConfigOp, ConfigResource, ConfigResourceType

from tests.support.waiting import wait_until


def set_levels(node, levels):
    changes = {name: (AlterConfigOp.SET, level) for name, level in levels.items()}
    with closing(KafkaAdminClient(bootstrap_servers=node.bootstrap)) as admin:
        admin.alter_configs([ConfigResource(ConfigResourceType.BROKER_LOGGER, "1", configs=changes)])


def produce(node, name):
    with closing(KafkaProducer(bootstrap_servers=node.bootstrap, client_id=name)) as producer:
        for _ in range(3):
            producer.send(name, b"confidential").get(60)


def test_requests_and_state_changes_are_logged_on_demand(own_node):
    set_levels(own_node, {"root": "DEBUG", "state.change.logger": "INFO"})
    produce(own_node, "before")
    set_levels(own_node, {"root": "INFO", "kafka.request.logger": "DEBUG", "state.change.logger": "TRACE"})
    produce(own_node, "after")

    request = r"kafka.request.logger produce v\d+, .* from client 'after' at \S*127.0.0.1 as User:ANONYMOUS on"
    wait_until(lambda: len(re.findall(request, own_node.log_text())) >= 3, "a line for each request")
    log = own_node.log_text()
    assert "state.change.logger after-0 has leader 1 in epoch 0, replicas [1], ISR [1]" in log
    assert "client 'before'" not in log and "before-0 has leader" not in log and "confidential" not in log
