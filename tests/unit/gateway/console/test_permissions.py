"""Which actions a page offers."""

from client.errors import UnreachableError
from gateway.console.changes.table import CHANGES
from gateway.console.pages import HERE
from gateway.console.permissions import NEEDS, NeededPermission, Offers, list_needs
from protocol.acls import Operation


def test_every_action_names_its_permissions():
    assert NEEDS.keys() == {each.path for each in CHANGES} and all(NEEDS.values())


def test_no_template_has_a_rule_of_its_own():
    assert [each.name for each in HERE.rglob("*.html") if "is_read_only" in each.read_text()] == ["base.html"]


def test_the_url_names_the_resource():
    assert list_needs("/group/delete?id=a%2Fb+c") == [NeededPermission(Operation.DELETE, "group", "a/b c")]
    assert list_needs("/group/delete?id=") == [NeededPermission(Operation.DELETE, "group", "")]
    assert list_needs("/topics/a/produce") == [NeededPermission(Operation.WRITE, "topic", "a")]
    assert list_needs("/topics/a/produce?like=0-1") == [NeededPermission(Operation.WRITE, "topic", None)]


def test_an_action_is_hidden_only_if_every_sufficient_permission_is_known_to_be_missing():
    for answer, is_offered in ((False, False), (None, True), (True, True)):
        assert Offers(lambda need, answer=answer: need.kind == "cluster" and answer)("/topics/a/delete") is is_offered


def test_a_silent_cluster_is_asked_once_and_hides_nothing():
    asked = []

    def fail(need):
        asked.append(need)
        raise UnreachableError("no response")

    assert all(map(Offers(fail), ("/new-topic", "/topics/a/empty", "/access/users/new"))) and len(asked) == 1
