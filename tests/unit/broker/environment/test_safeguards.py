import logging

import msgspec

from broker.environment.safeguards import LISTED_PER_REASON, Safeguards
from protocol.safeguards import Reason

REASON = Reason.SETTING_UNUSABLE


def test_each_change_of_state_is_logged_once(caplog):
    caplog.set_level(logging.INFO)
    safeguards = Safeguards()
    for detail in (None, "first", "first", "second", None, None):
        safeguards.update(REASON, "cluster a", detail)
    assert caplog.messages == [
        "Safeguard setting-unusable is active for cluster a: first",
        "Safeguard setting-unusable has ended for cluster a",
    ]


def test_replace_ends_the_subjects_that_it_omits():
    safeguards = Safeguards()
    safeguards.replace(REASON, {"a": "1", "b": "2"})
    safeguards.replace(REASON, {"b": "3"})
    assert [(each.subject, each.detail) for each in safeguards.listed()] == [("b", "3")]
    assert safeguards.count(REASON) == 1


def test_the_list_fits_into_a_string_of_the_protocol():
    safeguards = Safeguards()
    for reason in Reason:
        safeguards.replace(reason, {f"{number}{'s' * 5000}": "d" * 5000 for number in range(100)})
    assert len(msgspec.json.encode(safeguards.listed())) < 1 << 15
    assert {each.others for each in safeguards.listed()} == {100 - LISTED_PER_REASON}
