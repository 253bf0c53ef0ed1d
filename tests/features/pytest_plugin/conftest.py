import pytest

from barnabas.testing import Broker


@pytest.fixture(scope="package")
def shared_broker():
    with Broker() as broker:
        yield broker


@pytest.fixture
def shop(shared_broker):
    """An empty broker with the topic `orders`, which has three partitions."""
    shared_broker.reset()
    shared_broker.create_topic("orders", 3)
    return shared_broker
