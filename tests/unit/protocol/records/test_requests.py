"""Requests that the C extension leaves to the general decoder, which has to refuse them."""

from __future__ import annotations

import pytest

from protocol.messages.fetch import FetchRequest
from protocol.native import native
from tests.support.needs import needs
from tests.support.wire import frame


@pytest.mark.parametrize("version", [11, 12, 17])
def test_a_fetch_without_a_list_of_topics(version: int) -> None:
    needs(native is not None, "the C extension (ops/build_native.py)")
    sound = frame(FetchRequest(session_id=3, session_epoch=4), version)[4:]
    assert native.read_fetch(sound) == (0, 0, 2**31 - 1, 0, 3, 4, [], -1, -1, "")
    epoch_ends = sound.index(b"\0\0\0\x03\0\0\0\x04") + 8
    null = b"\0" if version >= 12 else b"\xff" * 4
    assert native.read_fetch(sound[:epoch_ends] + null + sound[epoch_ends + len(null) :]) is None
