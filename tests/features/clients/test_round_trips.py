"""A command's round trips do not grow with the number of topics, groups or users."""

import json

from client.groups import commit, committed
from client.share_groups import alter_start_offsets
from config.dead_letters import TOPIC_NAME as DEAD_LETTER_TOPIC
from protocol.ids import TopicPartition
from tests.features.apply.support import WITH_ACLS, Target
from tests.support.node import running_node
from tests.support.round_trips import counting_round_trips

ROUND_TRIPS_MAX = 40


def count_round_trips(target, count):
    names = [f"app{count}-{number}" for number in range(count)]
    found = {}

    def run(words, more=""):
        with counting_round_trips() as trips:
            done = target.commands.run(f"{words} {more}")
        assert done.code == 0 or (words == "doctor" and done.out), done.errors
        assert "Error" not in done.out
        found[words] = len(trips)
        return done.out

    run("topic create", " ".join(names))
    with target.client() as client:
        (broker,) = client.view().nodes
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
    grown = {
        "topics": {name: {"partitions": 2} for name in names},
        "groups": {name: {"config": {DEAD_LETTER_TOPIC: f"dlq.{name}"}} for name in names},
        "acls": [{"allow": f"User:app read topic {name}", "from": "10.1.0.0/16"} for name in names],
    }
    (target.folder / "cluster.yaml").write_text(json.dumps(grown))
    run("apply -y", target.folder / "cluster.yaml")
    assert run("export --no-schemas").count("10.1.0.0/16") == count
    run("acl remove User:app -y")
    run("bundle -o", target.folder / f"bundle{count}.tar.gz")
    moves = [{"topic": name, "partition": 0, "replicas": [broker]} for name in names]
    (target.folder / "moves.json").write_text(json.dumps({"version": 1, "partitions": moves}))
    for action in ("--execute --throttle 1000000", "--verify"):
        run(f"kafka-reassign-partitions {action}", f"--reassignment-json-file {target.folder}/moves.json")
    run("kafka-consumer-groups --reset-offsets --all-groups --all-topics --to-latest --execute")
    run("group delete app* -y")
    with target.client() as client:
        for name in names:
            commit(client, name, {TopicPartition(name, 0): 0})
            alter_start_offsets(client, f"queue-{name}", {TopicPartition(name, 0): 0})
    assert run("kafka-share-groups --describe --all-groups").count("START-OFFSET") == count
    for tool in ("consumer", "share"):
        run(f"kafka-{tool}-groups --delete --all-groups")
    for kind in ("user", "topic"):
        run(f"{kind} delete app* -y")
    return found


def test_ten_times_as_many_take_no_more_round_trips(tmp_path):
    with running_node(tmp_path / "node", WITH_ACLS) as node:
        few, many = (count_round_trips(Target(node.bootstrap, tmp_path), count) for count in (3, 30))
    # A command may have to ask again for a change. One round trip for each item would add 27.
    assert not {words: (few[words], count) for words, count in many.items() if count > few[words] + 13}
    assert max(many[each] for each in many if not each.startswith("bundle")) <= ROUND_TRIPS_MAX, many


def test_a_reset_reports_the_groups_in_order_and_changes_none_after_a_failure(node, tmp_path, unique):
    target, name = Target(node.bootstrap, tmp_path), unique("reset")
    target.commands.text(f"topic create {name}")
    groups = [f"{name}-{number}" for number in range(5)]
    lines = [f"{groups[1]},{name},0,0", f"{groups[3]},{name}-missing,0,0", f"{groups[4]},{name},0,0"]
    (tmp_path / "offsets.csv").write_text("\n".join(lines))
    named = " ".join(f"--group {each}" for each in groups)
    out = target.commands.text(
        f"kafka-consumer-groups --reset-offsets {named} --from-file {tmp_path}/offsets.csv --execute"
    )
    *notes, failure = filter(None, out.splitlines())
    assert notes == [f"Error: No reset plan for group {groups[each]} found" for each in (0, 2)]
    assert failure.startswith("Error: Executing consumer group command failed")
    with target.client() as client:
        assert [each for each in groups if committed(client, each)] == [groups[1]]
