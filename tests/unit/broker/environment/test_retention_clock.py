import pytest

from broker.environment.retention_clock import STEP_MS, TRUSTED_AFTER_S, ClockReading, RetentionClock
from broker.environment.safeguards import Safeguards
from protocol.extensions.safeguards import Reason

DAY_MS = 86_400_000


class SteppingClock:
    seconds, offset_ms = 10_000.0, 1_000 * DAY_MS

    def monotonic(self):
        return self.seconds

    def wall_ms(self):
        return int(self.seconds * 1000) + self.offset_ms


@pytest.fixture
def host():
    return SteppingClock()


@pytest.fixture
def safeguards():
    return Safeguards()


@pytest.fixture
def lag_ms(host, safeguards):
    clock = RetentionClock(host, safeguards)

    def measure():
        lag = host.wall_ms() - clock.wall_ms()
        assert safeguards.count(Reason.CLOCK_STEPPED) == (lag > 0)
        return lag

    return measure


def test_small_corrections_apply_at_once(host, lag_ms):
    for step_ms in (-DAY_MS, DAY_MS):
        host.offset_ms += step_ms
        lag_ms()
    for _ in range(3):
        host.offset_ms += STEP_MS
        assert lag_ms() == 0


def test_a_step_forward_counts_only_after_an_hour(host, lag_ms):
    host.offset_ms += DAY_MS
    assert lag_ms() == DAY_MS
    host.seconds += TRUSTED_AFTER_S - 1
    assert lag_ms() == DAY_MS
    host.seconds += 1
    assert lag_ms() == 0


def test_a_second_step_starts_the_hour_again(host, lag_ms):
    for steps in (1, 2):
        host.offset_ms += DAY_MS
        assert lag_ms() == steps * DAY_MS
        host.seconds += TRUSTED_AFTER_S - 1
    assert lag_ms() == 2 * DAY_MS


@pytest.mark.parametrize("step_ms", [DAY_MS, -DAY_MS])
def test_a_corrected_step_leaves_no_doubt(host, lag_ms, step_ms):
    host.offset_ms += step_ms
    assert lag_ms() == max(step_ms, 0)
    host.offset_ms -= step_ms
    assert lag_ms() == 0


def restarted(host, last, is_disk_low=lambda: False):
    safeguards = Safeguards()
    clock = RetentionClock(host, safeguards)
    clock.continue_from(last, is_disk_low)
    clock.wall_ms()
    assert [each.reason for each in safeguards.listed()] == [Reason.LONG_DOWNTIME] * (clock.ignored_ms > 0)
    return clock


def after_downtime(host, downtime_ms, **more):
    last = ClockReading(host.wall_ms(), host.wall_ms())
    host.offset_ms += downtime_ms
    return restarted(host, last, **more)


@pytest.mark.parametrize(("downtime_ms", "lag"), [(-2 * DAY_MS, 0), (DAY_MS, 0), (DAY_MS + 1, DAY_MS + 1)])
def test_a_downtime_of_more_than_a_day_counts_only_after_an_hour(host, downtime_ms, lag):
    clock = after_downtime(host, downtime_ms)
    host.seconds += TRUSTED_AFTER_S - 1
    assert host.wall_ms() - clock.wall_ms() == clock.ignored_ms == lag
    host.seconds += 1
    assert (clock.wall_ms(), clock.ignored_ms) == (host.wall_ms(), 0)


@pytest.mark.parametrize("is_step", [False, True])
def test_a_restart_neither_ends_nor_prolongs_a_pause(host, is_step):
    clock = after_downtime(host, 0 if is_step else 9 * DAY_MS)
    host.offset_ms += 9 * DAY_MS * is_step
    clock.wall_ms()
    for _ in range(3):
        assert host.wall_ms() - clock.wall_ms() == 9 * DAY_MS
        host.seconds += TRUSTED_AFTER_S / 3
        clock = restarted(host, clock.read())
    assert clock.wall_ms() == host.wall_ms()


@pytest.mark.parametrize("cause", ["a correction", "a low disk"])
def test_a_pause_ends_early(host, cause):
    low_disks = []
    clock = after_downtime(host, 9 * DAY_MS, is_disk_low=lambda: bool(low_disks))
    assert clock.ignored_ms
    if cause == "a correction":
        host.offset_ms -= 9 * DAY_MS
    else:
        low_disks.append("/data")
    assert clock.read() == ClockReading(host.wall_ms(), host.wall_ms())
