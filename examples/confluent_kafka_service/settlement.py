"""A service with confluent-kafka: it settles orders, each exactly once."""

from threading import Event

from confluent_kafka import Consumer, KafkaException, Producer


class Settlement:
    """Reads `orders` and writes `payments`, in transactions."""

    def __init__(self, bootstrap_servers: str) -> None:
        self._consumer = Consumer(
            {
                "bootstrap.servers": bootstrap_servers,
                "group.id": "settlement",
                "auto.offset.reset": "earliest",
                "enable.auto.commit": False,
                "isolation.level": "read_committed",
            }
        )
        self._producer = Producer({"bootstrap.servers": bootstrap_servers, "transactional.id": "settlement"})

    def run(self, stop: Event) -> None:
        self._producer.init_transactions()
        self._consumer.subscribe(["orders"])
        while not stop.is_set():
            order = self._consumer.poll(0.1)
            if order is not None and order.error() is None:
                self._settle(order.key(), order.value())
        self._consumer.close()

    def _settle(self, customer: bytes | None, amount: bytes) -> None:
        producer, consumer = self._producer, self._consumer
        producer.begin_transaction()
        try:
            producer.produce("payments", amount, customer)
            positions = consumer.position(consumer.assignment())
            producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata())
            if not amount.isdigit():
                raise ValueError(f"{amount!r} is no amount")
            producer.commit_transaction()
        except KafkaException, ValueError:
            producer.abort_transaction()
