"""For every API, user and listener, the responses equal Apache Kafka's, and no request that it denies is served."""

from __future__ import annotations

import pytest

from tests.kafka.conformance.secured.access_matrix import SecuredBrokers, Visit, Words, compare, visits, words
from tests.kafka.conformance.secured.table import DOCUMENT, document, let_in

pytestmark = pytest.mark.extended

VISITS = list(visits())

gathered: dict[Visit, Words] = {}


@pytest.mark.parametrize("visit", VISITS, ids=[f"{each.api}-{each.at}-v{each.version}" for each in VISITS])
def test_nobody_is_served_whom_apache_kafka_refuses(visit: Visit, secured_brokers: SecuredBrokers) -> None:
    theirs, mine = secured_brokers.visit(visit)
    gathered[visit] = words(theirs)
    assert list(let_in(visit, gathered[visit], words(mine))) == []
    compare(visit, theirs, mine)


def test_the_table_shows_what_was_answered(pytestconfig: pytest.Config) -> None:
    if gathered.keys() != set(VISITS):
        pytest.skip("only after all visits")
    if pytestconfig.getoption("--write-secured", default=False):
        DOCUMENT.write_text(document(gathered))
    assert DOCUMENT.read_text() == document(gathered), "make secured-table"
