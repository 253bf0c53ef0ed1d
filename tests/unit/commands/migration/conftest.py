import pytest

from tests.unit.commands.migration.migration_cluster import MigrationCluster


@pytest.fixture
def cluster():
    return MigrationCluster()
