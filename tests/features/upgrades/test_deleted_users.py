"""The deleted users that a release has stored are still known after an upgrade.

`users/1.json` is the file `barnabas-users.json` of a node of 0.10.0. A change of the format adds another.
"""

from pathlib import Path

from broker.security.deleted_users import KEPT_MS
from tests.unit.broker.security.test_deleted_users import PATH, Machine

BOB_DELETED_MS = 1_799_185_071_918


def test_the_first_format_has_the_existing_users_and_the_time_of_a_deletion():
    machine = Machine()
    machine.files.write_bytes(PATH, (Path(__file__).with_name("users") / "1.json").read_bytes())
    machine.now_ms = BOB_DELETED_MS + KEPT_MS
    users = machine.start("barnabas-admin", "barnabas-registry")
    assert "bob" in users and "shop" in users and "barnabas-admin" not in users
    machine.now_ms += 1
    assert "bob" not in users and "shop" in users
