"""Reads a node's HTTP pages, and parses its metrics page into samples."""

from __future__ import annotations

import urllib.request
from typing import NamedTuple

from prometheus_client.parser import text_string_to_metric_families

from tests.support.waiting import DEADLINE_S


class PageSample(NamedTuple):
    family: str
    type: str
    name: str
    labels: dict[str, str]
    value: float


def read_page(port: int, path: str) -> str:
    """Unlike the product's HTTP client, it waits long enough for a console that starts on a busy machine."""
    with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=DEADLINE_S) as response:
        body: bytes = response.read()
    return body.decode()


def scrape(port: int) -> bytes:
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=DEADLINE_S) as response:
        assert response.headers["content-type"].startswith("text/plain; version=0.0.4")
        body: bytes = response.read()
    return body


def samples_of(page: bytes) -> list[PageSample]:
    return [
        PageSample(family.name, family.type, sample.name, sample.labels, sample.value)
        for family in text_string_to_metric_families(page.decode())
        for sample in family.samples
    ]
