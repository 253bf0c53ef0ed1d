"""A cluster of three from `init`, `join` and `grow`, with the manual's client `shop`."""

import json
import shutil
from contextlib import closing, contextmanager

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

from tests.features.guide.shell import Shell
from tests.features.setup.nodes import folder_nodes
from tests.support.manual import blocks


@contextmanager
def generated_cluster(folder):
    """Yields the nodes."""
    with folder_nodes(folder) as (first, second, third):
        first.init()
        second.join(2, first)
        third.join(3, first)
        first.run("cluster", "grow")
        Shell(folder, {}, BARNABAS_DIR=str(first.folder)).run(blocks("develop/clients", "With a password", "sh")[0])
        yield first, second, third


def open_shell(node, folder):
    """Returns an administrator's terminal with a copy of the folder `shop`."""
    shutil.copytree(node.folder.parent / "shop", folder / "shop")
    return Shell(folder, {}, BARNABAS_DIR=str(node.folder))


@contextmanager
def reading(client_folder, topic):
    """Yields a function that returns the committed values so far, sorted. It does not create the topic."""
    settings = json.loads((client_folder / "confluent-kafka-consumer.json").read_text())
    values = []

    def read():
        if not consumer.assignment() and (found := consumer.list_topics().topics.get(topic)):
            consumer.assign([TopicPartition(topic, each, OFFSET_BEGINNING) for each in found.partitions])
        values.extend(each.value().decode() for each in consumer.consume(1000, 0.5) if not each.error())
        return sorted(values)

    own = {"group.id": f"{client_folder.name}.reader", "enable.auto.commit": False}
    with closing(Consumer(settings | own)) as consumer:
        yield read
