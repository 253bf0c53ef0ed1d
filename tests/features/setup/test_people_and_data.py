"""Follows the manual's page on people who leave, personal data and staging, on nodes from `init --dir`."""

import json
import sys

import pytest

from client.addresses import Address
from commands.setup.cluster_key import read_key
from commands.setup.services import PROGRAM
from commands.setup.users import BUILT_IN_USERS, can_log_in
from tests.features.setup.folder_hosts import folder_hosts
from tests.features.setup.manual_operator import DEADLINE_S, Operator
from tests.features.setup.recipes import AS_SHOP, FIRST, read_rows
from tests.support.waiting import poll

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]
PAGE = "run/people-and-data"
STAGING = "staging.example"
SECONDS_FOR_DAYS = """
barnabas.backup.interval.ms=200
barnabas.backup.window.ms=3000
log.retention.check.interval.ms=200
log.initial.task.delay.ms=0
log.cleaner.backoff.ms=200
log.segment.delete.delay.ms=0
"""


@pytest.fixture(scope="module")
def operator(tmp_path_factory):
    with folder_hosts(tmp_path_factory.mktemp("hosts")) as network, pytest.MonkeyPatch.context() as patch:
        patch.delenv("BARNABAS_PROFILE", raising=False)
        operator = Operator(network, sys.executable)
        operator.hosts[FIRST].write_file("fast.properties", SECONDS_FOR_DAYS)
        operator.follow(
            "run/production", "The first machine", slice(1), [("--backup", "--settings fast.properties --backup")]
        )
        operator.follow("run/production", "An application", slice(1))
        yield operator


def test_someone_leaves(operator):
    operator.follow("run/operate", "Administering from a laptop", slice(1))
    as_alice = "--command-config alice/java.properties"
    operator.run(FIRST, f"barnabas quota set user alice request_percentage=90 {as_alice}")
    operator.hosts[FIRST].start_program("reader", *PROGRAM, "consume", "shop.orders", *as_alice.split())
    poll(lambda: operator.follow(PAGE, "When someone leaves", slice(1)), lambda output: '"alice"' in output)
    assert "alter-quotas" in operator.follow(PAGE, "When someone leaves", slice(1, None))
    operator.await_output(FIRST, f"barnabas topic list {as_alice}", "invalid credentials")
    assert "alice" not in operator.run(FIRST, "barnabas user list; barnabas acl list; barnabas quota list")
    operator.run(FIRST, f"barnabas topic list {AS_SHOP}")


def test_staging_has_the_data_and_accepts_no_password_of_production(operator):
    operator.run(
        FIRST,
        """echo '"string"' > note.avsc; barnabas produce shop.notes '"with a schema"' --schema note.avsc
        barnabas group seek shop.billing -t shop.orders --to end --yes
        barnabas produce hr.salaries confidential
        echo by-hand | barnabas user create carl""",
    )
    staging = operator.hosts[STAGING] = operator.network.add(STAGING)
    port = operator.network.port
    operator.follow(PAGE, "A copy for staging", slice(1))
    operator.copy(FIRST, "staging-copy", staging)
    operator.follow(PAGE, "A copy for staging", slice(1, 2), [(":8081", f":{port + 3}"), (":9092", f":{port}")])
    operator.follow(PAGE, "A copy for staging", slice(2, None))
    for command in ("consume shop.orders -e", "consume shop.notes -e --decode", "group export shop.billing --json"):
        assert read_rows(operator, STAGING, f"{command} {AS_SHOP}") == read_rows(operator, FIRST, command) != []
    assert "hr.salaries" not in operator.run(STAGING, "barnabas topic list")

    def read_login(host, folder):
        login = json.loads(operator.run(host, f"cat {folder}/go.json"))
        return login["username"], login["password"]

    def is_accepted(host, user, password):
        """Trusts the host's own CA, so that only the password can fail."""
        address = Address(operator.network.resolve(host), port)
        return can_log_in(address, operator.run(host, "cat /etc/barnabas/ca.pem"), user, password)

    key = read_key(operator.hosts[FIRST].home / "node" / "cluster.key")
    built_in = [(user, key.derive_password(user)) for user in BUILT_IN_USERS]
    for login in (read_login(FIRST, "shop"), ("carl", "by-hand"), *built_in):
        assert is_accepted(FIRST, *login) and not is_accepted(STAGING, *login)
    for login in (read_login(STAGING, "shop"), read_login(STAGING, "staging-copy")):
        assert not is_accepted(FIRST, *login)
    operator.hosts.pop(STAGING).remove()


def test_erased_data_leaves_the_disk_and_the_backup(operator):
    folders = (operator.hosts[FIRST].home / "node", operator.network.backup)

    def find(text):
        """Returns the folders with a file that has these bytes."""
        command = "; ".join(f"grep -rqsF {text} {each} && echo {each}" for each in folders)
        return operator.run(FIRST, f"set +e; {command}; true").split()

    def await_places(text, count):
        poll(lambda: find(text), lambda found: len(found) == count, text, DEADLINE_S, 1)

    operator.run(
        FIRST,
        """barnabas topic create shop.customers -p 1 -c cleanup.policy=compact
        barnabas produce shop.customers 1-Elm-Street -k customer-4711
        barnabas produce shop.customers 2-Oak-Street -k customer-4712
        barnabas produce shop.orders red-shoes -k customer-4711""",
    )
    for text in ("1-Elm-Street", "red-shoes"):
        await_places(text, 2)
    title = "Erasing one person's data"
    assert "1-Elm-Street" in operator.follow(PAGE, title, slice(2, None))
    operator.follow(PAGE, title, slice(1), [("=1d", "=1s"), ("=21d", "=2s")])
    operator.follow(PAGE, title, slice(1, 2))
    for text in ("1-Elm-Street", "red-shoes"):
        await_places(text, 0)
    assert find("customer-4711"), "the last record of a partition stays, although it is a tombstone"
    operator.run(FIRST, "barnabas produce shop.customers 3-Ash-Street -k customer-4713")
    await_places("customer-4711", 0)
    assert operator.follow(PAGE, title, slice(2, None), [("4711\n", "4711 || echo none\n")]) == "none\n"
    assert len(find("2-Oak-Street")) == 2

    operator.run(FIRST, "barnabas topic create shop.visits -p 1; barnabas produce shop.visits first-visit later-visit")
    operator.run(FIRST, "barnabas topic trim shop.visits --before 1 --yes")
    assert "first-visit" not in operator.run(FIRST, "barnabas consume shop.visits -e") and find("first-visit")
