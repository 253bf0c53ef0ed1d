import pytest

from tests.features.setup.nodes import folder_nodes


@pytest.fixture
def nodes(tmp_path):
    with folder_nodes(tmp_path, 4) as unused:
        yield unused
