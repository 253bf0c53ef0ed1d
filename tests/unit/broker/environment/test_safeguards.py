import logging

import msgspec
import pytest

from broker.environment.safeguards import Safeguards
from protocol.extensions.safeguards import Reason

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


@pytest.mark.parametrize("character", ["s", "\u20ac", "\x01"])
def test_the_list_fits_into_a_string_of_the_protocol(character, caplog):
    caplog.set_level("ERROR", "broker.environment.safeguards")  # It would capture 30 MB of warnings.
    safeguards = Safeguards()
    for reason in Reason:
        safeguards.replace(reason, {f"{number}{character * 5000}": character * 5000 for number in range(100)})
    assert len(msgspec.json.encode(safeguards.listed())) < 1 << 15
    listed = safeguards.listed()
    assert {each.reason for each in listed} == set(Reason)
    assert {each.others for each in listed} == {100 - len(listed) // len(Reason)}
