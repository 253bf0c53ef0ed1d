import asyncio
from types import SimpleNamespace

from broker.environment.refusals import RefusalTable
from broker.metadata.image import MetadataImage, ScramImage
from broker.node.refusal_monitor import RefusalMonitor
from broker.security import deleted_users
from broker.security.deleted_users import KEPT_MS, DeletedUsers
from protocol.acls import Operation
from tests.support.memory_files import MemoryFiles

PATH = "/data/users"


class Machine:
    def __init__(self):
        self.now_ms = 0
        self.files = MemoryFiles()
        self.files.make_dirs("/data")
        self.clock = self.executor = self

    def wall_ms(self):
        return self.now_ms

    async def run(self, function, *arguments):
        return function(*arguments)

    def start(self, *existing):
        users = DeletedUsers(self, PATH)
        publish(users, *existing)
        asyncio.run(users.save_next_change())
        return users


def publish(users, *existing):
    image = MetadataImage(scram=ScramImage({(1, name): None for name in existing}))
    users.on_metadata(SimpleNamespace(scram_delta=object()), image, None)


def test_a_deletion_counts_for_a_day_across_restarts():
    machine = Machine()
    users = machine.start("admin", "shop")
    publish(users, "admin")
    asyncio.run(users.save_next_change())
    machine.now_ms = KEPT_MS
    users = machine.start("admin")
    assert "shop" in users and "admin" not in users and "stranger" not in users
    machine.now_ms += 1
    assert "shop" not in users
    machine.start("admin")
    assert b"shop" not in machine.files.read_bytes(PATH)


def test_a_deletion_while_the_node_was_down_is_noticed():
    machine = Machine()
    machine.start("shop")
    assert "shop" in machine.start()
    assert "shop" not in machine.start("shop")


def test_a_damaged_file_is_replaced(caplog):
    machine = Machine()
    machine.files.write_bytes(PATH, b"\xff{")
    machine.start("shop")
    assert "cannot be read" in caplog.text and "shop" in machine.start()


def test_the_earliest_deletions_are_forgotten_at_the_limit(monkeypatch):
    monkeypatch.setattr(deleted_users, "USERS_MAX", 2)
    users = Machine().start("c", "b", "a")
    for left in ("ab", "a", ""):
        publish(users, *left)
    assert [each in users for each in "abc"] == [True, True, False]


def test_logins_that_keep_failing_do_not_look_solved_after_a_day():
    machine = Machine()
    machine.start("shop")
    table = RefusalTable(lambda: machine.now_ms / 1000, lambda: 900)
    node = SimpleNamespace(refusals=table, metadata=SimpleNamespace(image=MetadataImage()))
    monitor = RefusalMonitor(node, None, machine.start())
    login = SimpleNamespace(refused_mechanism="", is_scram=True, find_known_user=lambda knows: knows("shop") and "shop")
    connection = SimpleNamespace(login=SimpleNamespace(authentication=login), client_host="10.0.0.7")

    def fail_from(begin_ms):
        for machine.now_ms in range(begin_ms, begin_ms + 200_000, 5000):
            monitor.add_login(connection)
        return [each.is_problem for each in table]

    assert fail_from(KEPT_MS - 60_000) == [True]
    assert fail_from(KEPT_MS * 3 // 2) == [False]  # The row stays for a day, but the name is unknown by now.
    assert fail_from(2 * KEPT_MS) == []


def test_a_deletion_solves_only_the_denials_before_it():
    machine = Machine()
    users = machine.start("bob")
    table = RefusalTable(lambda: machine.now_ms / 1000, lambda: 900)
    authorizer = SimpleNamespace(explain=lambda *_: (False, None))
    monitor = RefusalMonitor(SimpleNamespace(refusals=table, authorizer=authorizer), None, users)
    monitor.add_registry_denial("bob", Operation.READ, "pay")
    assert monitor.find_unsolved()
    publish(users)
    machine.now_ms += 60_000
    assert not monitor.find_unsolved()
    monitor.add_registry_denial("bob", Operation.READ, "pay")
    assert monitor.find_unsolved()
