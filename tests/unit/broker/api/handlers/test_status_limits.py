"""What happens to a status that does not fit into one string of Kafka's protocol."""

import msgspec
import pytest

from broker.api.handlers.node_status import build_entry
from protocol.codec_runtime import STRING_BYTES_MAX
from protocol.errors import ApiError
from protocol.extensions import node_status
from protocol.extensions.refusals import Refusal, RefusalKey, RefusalKind


def test_a_text_is_cut_between_characters():
    assert build_entry(node_status.STORE_ERROR, "key", "ä" * 20_000).value == "ä" * (STRING_BYTES_MAX // 2)


def test_a_list_keeps_as_many_of_its_first_rows_as_fit():
    rows = [Refusal(RefusalKey(RefusalKind.DENIAL, name=f"{number:0200}"), 1, 0, 0) for number in range(500)]
    text = build_entry(node_status.REFUSALS, "key", rows).value
    kept = msgspec.json.decode(text, type=list[Refusal])
    assert kept == rows[: len(kept)]
    assert STRING_BYTES_MAX - 300 < len(text) <= STRING_BYTES_MAX


def test_another_value_is_refused_by_its_name():
    with pytest.raises(ApiError, match=r"barnabas\.settings\.status has 40010 bytes"):
        build_entry(node_status.SETTINGS, node_status.SETTINGS.key, {"key": "x" * 40_000})
