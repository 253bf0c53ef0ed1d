"""A log recognizes the retry of a producer's last five batches after a restart too."""

import pytest

from protocol.errors import ApiError, ErrorCode
from storage import retried_batches
from storage.log_config import LogConfig
from tests.support.small_index_pages import with_small_index_pages  # noqa: F401
from tests.unit.storage.logs import NOW, append, append_marker, batch, flip, new_log, open_log


def send(log, number, producer_id=1, **options):
    return append(log, batch(2, producer_id=producer_id, sequence=2 * number, **options)).first_offset


def restart(log):
    log.close(NOW)
    log = open_log(log.files, log.config, clean_shutdown=True)
    log.producer_state.transaction_verification_enabled = False
    return log


def assert_refused(log, number, **options):
    with pytest.raises(ApiError) as caught:
        send(log, number, **options)
    assert caught.value.code == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


@pytest.mark.parametrize("is_transactional", [False, True])
@pytest.mark.parametrize("order", [(2, 3, 4, 5, 6), (5, 4, 2, 3, 6)])
@pytest.mark.parametrize("config", [LogConfig(), LogConfig(index_interval_bytes=0), LogConfig(segment_bytes=300)])
def test_each_retry_gets_its_original_offset(config, order, is_transactional):
    log = restart(new_log(config))
    for number in range(7):
        send(log, number, is_transactional=is_transactional)
        send(log, number, producer_id=2)
    log = restart(log)
    assert [send(log, each, is_transactional=is_transactional) for each in order] == [4 * each for each in order]
    assert_refused(log, 1, is_transactional=is_transactional)
    assert send(log, 7, is_transactional=is_transactional) == 28


def test_the_sequences_of_an_ended_transaction_are_no_retry():
    log = restart(new_log())
    for number in range(3):
        send(log, number, is_transactional=True)
    append_marker(log, 1, commit=False)
    assert_refused(restart(log), 1, is_transactional=True)


@pytest.mark.parametrize("cause", ["damaged", "deleted", "too far back"])
def test_a_batch_that_cannot_be_found_is_refused_and_searched_once(cause, monkeypatch):
    log = new_log()
    for number in range(3):
        send(log, number)
        log.roll(NOW)
    if cause == "damaged":
        flip(log.files, log.segments[0].path(), 70)
    elif cause == "deleted":
        append(log)
        log.update_high_watermark(7)
        log.advance_log_start_offset(6)
        log.delete_old_segments(NOW)
    else:
        monkeypatch.setattr(retried_batches, "SEARCHED_BYTES_MAX", 500)
    log = restart(log)
    assert_refused(log, 0)
    monkeypatch.delattr(retried_batches, "_read_backwards")
    assert_refused(log, 0)
