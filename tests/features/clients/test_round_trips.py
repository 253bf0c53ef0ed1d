"""A command's round trips do not grow with the number of topics, groups or users."""

import json

from client.groups import commit
from protocol.ids import TopicPartition
from tests.features.apply.support import Target
from tests.support.round_trips import counting_round_trips

ROUND_TRIPS_MAX = 40


def count_round_trips(target, count):
    names = [f"app{count}-{number}" for number in range(count)]
    found = {}

    def run(words, more=""):
        with counting_round_trips() as trips:
            done = target.commands.run(f"{words} {more}")
        assert done.code == 0 or (words == "doctor" and done.out), done.errors
        found[words] = len(trips)
        return done.out

    run("topic create", " ".join(names))
    with target.client() as client:
        for name in names:
            commit(client, name, {TopicPartition(name, 0): 0})
    (target.folder / "password").write_text("secret")
    declared = {
        "topics": {name: {"config": {"max.message.bytes": 5000}} for name in names},
        "groups": {name: {"config": {"consumer.session.timeout.ms": 50_000}} for name in names},
        "users": {name: {"password-file": "password"} for name in names},
    }
    (target.folder / "cluster.yaml").write_text(json.dumps(declared))
    run("apply", target.folder / "cluster.yaml")
    (target.folder / "offsets.json").write_text(run("group export --json"))
    run("group import -y", target.folder / "offsets.json")
    for words in ("group list", "group describe app*", "topic describe app*", "export --no-schemas"):
        assert set(names) <= set(run(words).replace(":", " ").replace('"', " ").split())
    for words in ("doctor", "topic alter app* -c segment.ms=9000000", "config get topic app*"):
        run(words)
    for kind in ("group", "user", "topic"):
        run(f"{kind} delete app* -y")
    return found


def test_ten_times_as_many_take_no_more_round_trips(own_node, tmp_path):
    target = Target(own_node.bootstrap, tmp_path)
    few, many = (count_round_trips(target, count) for count in (3, 30))
    # A command may have to ask again for a change. One round trip for each item would add 27.
    assert not {words: (few[words], count) for words, count in many.items() if count > few[words] + 13}
    assert max(many.values()) <= ROUND_TRIPS_MAX, many
