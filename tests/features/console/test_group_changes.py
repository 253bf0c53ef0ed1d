"""The forms that move and delete a group's offsets."""

import re
from html import unescape

import pytest

from client.groups import commit, committed, delete_group
from client.producer import NewRecord, Producer
from client.topics import NewTopic
from commands.main import main
from protocol.ids import TopicPartition
from tests.features.console import shop
from tests.features.console.forms import open_form


@pytest.fixture
def client(served):
    with served.connect() as connected:
        yield connected


@pytest.fixture
def name(client, request):
    """A topic with 30 and 10 records, and a group of the same name that has read the first 4."""
    name = re.sub(r"\W", "_", request.node.name)
    shop.create(client, NewTopic(name, 2))
    Producer().write(client, name, [NewRecord(None, b"x", each // 30) for each in range(40)])
    commit(client, name, {TopicPartition(name, 0): 4})
    return name


def read_offsets(client, group):
    return [each.offset for _, each in sorted(committed(client, group).items())]


def test_the_forms_have_the_sentences_of_the_commands(served, name, capsys):
    for address, words in {
        f"offsets?id={name}&to=end": f"seek {name} --to end",
        f"offsets?id={name}&to=offset&at=20": f"seek {name} --to 20",
        f"offsets?id={name}&to=by&at=-9": f"seek {name} --by -9",
        f"offsets?id={name}&to=time&at=2999-01-01": f"seek {name} --to @2999-01-01",
        f"delete?id={name}": f"delete {name}",
        f"delete-offsets?id={name}&topic={name}": f"delete-offsets {name} -t {name}",
    }.items():
        assert main(["group", *words.split(), "--dry-run", "--json", "-b", served.bootstrap]) == 0
        sentences = capsys.readouterr().err.replace("barnabas: warning: ", "").splitlines()
        page = unescape(open_form(served.app, f"/group/{address}").page.text)
        assert sentences and all(each in page for each in sentences), sentences


def test_a_move_includes_the_partitions_without_a_commit(served, client, name):
    assert (
        open_form(served.app, f"/group/offsets?id={name}").submit(check="", to="start").confirm(to="start").page.status
        == 303
    )
    assert read_offsets(client, name) == [0, 0]


def test_a_shift_in_one_topic_leaves_out_the_partitions_without_a_commit(served, client, name):
    form = open_form(served.app, f"/group/offsets?id={name}&topic={name}&to=by&at=-1")
    assert form.submit(check="", partition="1").page.status == 400
    assert f"no offset in {name}-1 from which to count, so nothing is set there" in form.page.text
    assert form.confirm().page.status == 303 and read_offsets(client, name) == [3]


@pytest.mark.parametrize("partition", ["", "0"])
def test_a_stream_job_is_warned_and_its_internal_topic_moves_only_by_name(served, client, name, partition):
    group = f"job{partition}"
    repartition = f"repartition__{group}--orders--user"
    for topic in (repartition, f"changelog__{group}--orders--default"):
        shop.create(client, NewTopic(topic, 1))
    Producer().write(client, repartition, [NewRecord(None, b"x", 0)] * 2)
    commit(client, group, {TopicPartition(name, 0): 4, TopicPartition(repartition, 0): 2})
    form = open_form(served.app, f"/group/offsets?id={group}&to=start&partition={partition}")
    assert "will count twice" in form.page.text and form.confirm().page.status == 303
    assert committed(client, group)[TopicPartition(name, 0)].offset == 0
    assert read_offsets(client, group)[0] == 2
    form = open_form(served.app, f"/group/offsets?id={group}&topic={repartition}&to=by&at=-1")
    assert form.confirm().page.status == 303 and read_offsets(client, group)[0] == 1


def test_a_move_sets_the_end_that_was_shown(served, client, name):
    form = open_form(served.app, f"/group/offsets?id={name}&to=end")
    Producer().write(client, name, [NewRecord(None, b"x", 0)])
    assert form.confirm().page.status == 303 and read_offsets(client, name) == [30, 10]
    commit(client, name, {TopicPartition(name, 0): 31})
    assert form.confirm().page.status == 303 and read_offsets(client, name) == [31, 10]


def test_an_old_preview_changes_nothing(served, client, name):
    pages = (f"offsets?id={name}&topic={name}&to=end", f"delete?id={name}", f"delete-offsets?id={name}&topic={name}")

    def open_all():
        return [open_form(served.app, f"/group/{each}") for each in pages]

    assert "out of date" in open_all()[0].confirm(to="start").page.text
    assert open_all()[0].submit(to="").page.status == 400
    forms = open_all()
    commit(client, name, {TopicPartition(name, 0): 5})
    assert all("out of date" in each.confirm().page.text for each in forms) and read_offsets(client, name) == [5]
    forms = open_all()
    delete_group(client, name)
    assert [each.confirm().page.status for each in forms] == [400] * 3 and read_offsets(client, name) == []
