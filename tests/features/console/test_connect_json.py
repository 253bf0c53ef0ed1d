"""The console shows the decimals, dates and times of Kafka Connect's JSON as such."""

import pytest

from client.topics import NewTopic
from tests.features.console.shop import create
from tests.features.console.test_pages import write
from tests.support.asgi import ask
from tests.support.connect_json import PAYLOAD, ROW, envelope

pytestmark = pytest.mark.extended


def test_pages_show_converted_fields_and_the_download_is_as_stored(served):
    value = envelope(ROW, PAYLOAD)
    with served.connect() as client:
        create(client, NewTopic("connect-rows", 1))
        write(client, "connect-rows", value)
    for page in "/topics/connect-rows", "/topics/connect-rows/records/0/0":
        text = ask(served.app, page).text
        assert "19.99" in text and "1990-01-02" in text
    assert ask(served.app, "/topics/connect-rows/records/0/0/value").text == value.decode()
