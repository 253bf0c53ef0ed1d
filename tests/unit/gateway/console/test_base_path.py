"""The console under a path prefix."""

import re

import pytest

from client.addresses import Address
from client.settings import Settings
from config.definition import problem_with_url_path
from gateway.console.base_path import prefix_links
from gateway.console.pages import HERE
from gateway.console.serving import console_of
from tests.support.asgi import ask


@pytest.mark.parametrize("path", ["/ops/kafka/topics", "/topics"])
def test_a_proxy_may_keep_or_remove_the_prefix(path):
    app = console_of([Address("127.0.0.1", 1)], Settings(), key="k", base_path="/ops/kafka/")
    headers = ask(app, f"{path}?access_key=k&q=a").headers
    assert headers["location"] == "/ops/kafka/topics?q=a" and "; Path=/ops/kafka;" in headers["set-cookie"]


def test_every_attribute_with_a_url_gets_the_prefix():
    for template in (HERE / "templates").rglob("*.html"):
        assert re.findall(r'(?<!data-key)="/(?!kafka)', prefix_links(template.read_text(), "/kafka")) == [], template


@pytest.mark.parametrize("path", ["", "kafka", "//host", "/a b", '/a"', "/a;b", "/..", "http://host/a"])
def test_a_prefix_that_would_need_escaping_is_refused(path):
    assert problem_with_url_path(path)
