"""A service with aiokafka: it ships paid orders."""

import json

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer


async def ship(bootstrap_servers: str) -> None:
    """Reads `payments` and writes `shipments`, until it is cancelled."""
    consumer = AIOKafkaConsumer(
        "payments",
        bootstrap_servers=bootstrap_servers,
        group_id="shipping",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    producer = AIOKafkaProducer(bootstrap_servers=bootstrap_servers, enable_idempotence=True)
    async with consumer, producer:
        async for payment in consumer:
            shipment = {"order": json.loads(payment.value)["order"], "carrier": "post"}
            await producer.send_and_wait("shipments", json.dumps(shipment).encode(), key=payment.key)
            await consumer.commit()
