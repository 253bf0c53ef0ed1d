"""A FastStream application: it greets each user who registers."""

from faststream import FastStream
from faststream.kafka import KafkaBroker
from pydantic import BaseModel


class Registration(BaseModel):
    name: str


def create_app(bootstrap_servers: str) -> FastStream:
    broker = KafkaBroker(bootstrap_servers)

    @broker.subscriber("registrations", group_id="greetings", auto_offset_reset="earliest")
    @broker.publisher("greetings")
    async def greet(registration: Registration) -> str:
        return f"Welcome, {registration.name}"

    return FastStream(broker)
