"""The assignment of the group protocol `sr`."""

from __future__ import annotations

import json

import msgspec
import pytest

from client.errors import ClientError
from gateway.registry.cluster.election_protocol import assign_leader, identity_at, leader_in


def member(url: str, is_eligible: bool = True) -> bytes:
    return msgspec.json.encode(identity_at(url, is_eligible))


def test_the_eligible_member_with_the_smallest_url_leads() -> None:
    karapace = b'{"version":2,"karapace_version":"5","host":"b","port":81,"scheme":"http","master_eligibility":true}'
    assignments = assign_leader({"1": member("http://c:1"), "2": karapace, "3": member("http://a", False), "4": b"?"})
    assert list(assignments) == ["1", "2", "3", "4"]
    (assignment,) = set(assignments.values())
    assert json.loads(assignment) == {
        "version": 1,
        "error": 0,
        "master": "2",
        "master_identity": {"host": "b", "port": 81, "master_eligibility": True, "scheme": "http", "version": 2},
    }
    assert leader_in(assignment).url == "http://b:81"


@pytest.mark.parametrize(
    ("assignment", "words"),
    [
        (assign_leader({"1": member("http://a"), "2": member("http://a:80")})["1"], "same address"),
        (assign_leader({"1": member("http://a", False)})["1"], "leader.eligibility"),
        (b'{"master":"1","master_identity":' + member("http://a", False) + b',"error":0}', "leader.eligibility"),
        (b"", "cannot be read"),
    ],
)
def test_an_assignment_without_a_leader_says_why(assignment: bytes, words: str) -> None:
    with pytest.raises(ClientError, match=words):
        leader_in(assignment)
