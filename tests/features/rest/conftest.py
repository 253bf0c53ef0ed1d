from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.features.rest.proxy import Proxy, proxy_of_node


@pytest.fixture(scope="module")
def proxy(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Proxy]:
    with proxy_of_node(tmp_path_factory.mktemp("node")) as running:
        yield running
