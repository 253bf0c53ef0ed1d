"""Sessions expire, and password guessing is slowed down."""

from __future__ import annotations

from gateway.http.sessions import (
    ATTEMPTS_MAX,
    ATTEMPTS_S,
    IDLE_S,
    LIFE_S,
    SESSIONS_MAX,
    SOURCES_MAX,
    LoginRateLimiter,
    Sessions,
)


def test_a_session_ends_when_it_is_idle_or_old_or_ended() -> None:
    now_s = 0.0
    sessions: Sessions[str] = Sessions(lambda: now_s)
    busy, idle, ended = map(sessions.begin, ("busy", "idle", "ended"))
    sessions.end(ended)
    assert [sessions.find(each) for each in (busy, idle, ended, "")] == ["busy", "idle", None, None]
    while (now_s := now_s + IDLE_S / 2) < LIFE_S:
        assert sessions.find(busy) == "busy"
        assert now_s < IDLE_S or sessions.find(idle) is None
    assert sessions.find(busy) is None


def test_the_session_that_was_used_least_recently_makes_room() -> None:
    sessions: Sessions[int] = Sessions()
    first, second, *_ = map(sessions.begin, range(SESSIONS_MAX))
    sessions.find(first)
    sessions.begin(SESSIONS_MAX)
    assert (sessions.find(first), sessions.find(second)) == (0, None)


def test_password_guessing_delays_only_the_guesser() -> None:
    now_s = 0.0
    attempts = LoginRateLimiter(lambda: now_s)
    assert [attempts.allow("a") for _ in range(ATTEMPTS_MAX + 1)] == [True] * ATTEMPTS_MAX + [False]
    for _ in range(ATTEMPTS_MAX + 1):
        assert attempts.allow("b")
        attempts.forgive("b")
    now_s = ATTEMPTS_S
    assert attempts.allow("a")
    assert sum(attempts.allow(str(each)) for each in range(2 * SOURCES_MAX)) == SOURCES_MAX - 1
