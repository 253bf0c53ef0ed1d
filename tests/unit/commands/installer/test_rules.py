import pytest

from client.availability.rules import PartitionState
from commands.installer import rules
from commands.installer.rules import VENV, Phase, Upgrade
from commands.setup.plan import SetupError

A, B, C = "0.5.0-aa", "0.9.0-bb", "0.10.0.dev0+g12-cc"
PREPARED, SWITCHING, RESTARTED, DONE = Phase
COMMAND = "/opt/barnabas/bin/barnabas"


def back(phase):
    return Upgrade(A, B, phase, is_going_back=True)


@pytest.mark.parametrize(
    ("stored", "active", "release", "expected"),
    [
        (None, None, A, Upgrade(None, A, PREPARED)),
        (None, VENV, A, Upgrade(VENV, A, PREPARED)),
        (None, A, A, Upgrade(None, A, PREPARED)),
        (None, A, "0.5.0-00", Upgrade(A, "0.5.0-00", PREPARED)),
        *((Upgrade(A, B, phase), B, B, Upgrade(A, B, phase)) for phase in (SWITCHING, RESTARTED, DONE)),
        (Upgrade(A, B, DONE), B, C, Upgrade(B, C, PREPARED)),
        (Upgrade(A, B, PREPARED), A, C, Upgrade(A, C, PREPARED)),
        (Upgrade(A, B, RESTARTED), B, C, Upgrade(A, C, SWITCHING)),
        (Upgrade(A, B, DONE), B, A, back(SWITCHING)),
        (Upgrade(A, B, PREPARED), A, A, back(DONE)),
        (back(DONE), A, A, back(DONE)),
        (back(DONE), A, B, Upgrade(A, B, PREPARED)),
        (back(SWITCHING), B, B, Upgrade(A, B, SWITCHING)),
        (Upgrade(VENV, A, DONE), VENV, A, Upgrade(VENV, A, PREPARED)),
        (Upgrade(None, C, DONE), C, A, Upgrade(C, A, PREPARED)),
        (Upgrade(B, C, DONE), C, A, Upgrade(C, A, PREPARED)),
        (Upgrade(C, A, DONE), A, C, Upgrade(A, C, PREPARED)),
        (Upgrade(C, A, SWITCHING), A, C, Upgrade(C, A, SWITCHING, is_going_back=True)),
    ],
)
def test_installation(stored, active, release, expected):
    assert rules.choose_installation(stored, active, release, []) == expected


@pytest.mark.parametrize(
    ("previous", "release", "forward", "backward"),
    [(VENV, A, False, True), (B, C, False, True), (C, B, True, False), (A, "0.5.0-00", False, True)],
)
def test_which_switch_may_be_a_downgrade(previous, release, forward, backward):
    assert Upgrade(previous, release, SWITCHING).may_be_downgrade == forward
    assert Upgrade(previous, release, SWITCHING, is_going_back=True).may_be_downgrade == backward


@pytest.mark.parametrize(("stored", "active"), [(None, A), (Upgrade(None, A, DONE), A), (Upgrade(A, B, DONE), VENV)])
def test_no_way_back(stored, active):
    with pytest.raises(SetupError, match="no previous release"):
        rules.choose_rollback(stored, active)


@pytest.mark.parametrize(
    ("phase", "unit", "has_key", "expected"),
    [
        (PREPARED, "active running", True, "PREPARE AWAIT_CAN_STOP SWITCH RESTART AWAIT_SYNC"),
        (PREPARED, "inactive dead", True, "PREPARE SWITCH RESTART"),
        (SWITCHING, "unheard of", True, "AWAIT_CAN_STOP SWITCH RESTART AWAIT_SYNC"),
        (SWITCHING, "activating start", True, "SWITCH RESTART AWAIT_SYNC"),
        (SWITCHING, "failed failed", False, "SWITCH RESTART"),
        (RESTARTED, "active running", True, "AWAIT_SYNC"),
        (RESTARTED, "activating start", True, "AWAIT_SYNC"),
        (RESTARTED, "activating auto-restart", True, "RESTART AWAIT_SYNC"),
        (DONE, "active running", True, ""),
    ],
)
def test_actions(phase, unit, has_key, expected):
    actions = rules.list_actions(phase, rules.classify_unit(*unit.split()), has_key=has_key)
    last = ["FINISH"] if phase is DONE else ["RESTART_WATCHER", "FINISH"]
    assert [each.name for each in actions] == [*expected.split(), *last]


@pytest.mark.parametrize(
    ("voters", "replicas", "min_isr", "expected"),
    [
        ([1], [2], 1, "cannot serve"),
        ([1, 2], [1, 2], 1, "cannot serve"),
        ([2], [2], 1, None),
        ([1, 2, 3], [1], 2, "orders"),
        ([1, 2, 3], [1, 2], 2, "orders"),
        ([1, 2, 3], [1, 2, 3], 2, None),
    ],
)
def test_only_an_outage_that_waiting_cannot_avoid_is_confirmed(voters, replicas, min_isr, expected):
    pause = rules.describe_pause(1, voters, [PartitionState("orders", 0, replicas, replicas[:1], min_isr)])
    assert pause is None if expected is None else expected in pause


@pytest.mark.parametrize("levels", [{"metadata.version": 31}, {"metadata.version": 6}, {"new.version": 1}])
def test_a_release_must_support_the_feature_levels(levels):
    supported = {"metadata.version": (7, 30)}
    rules.check_features(A, {"metadata.version": 30, "new.version": 0}, supported)
    with pytest.raises(SetupError, match="would not start"):
        rules.check_features(A, levels, supported)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (f"{COMMAND} serve file", None),
        ("/opt/barnabas/bin/python3 -P -m barnabas serve file --processes 2", f"{COMMAND} serve file --processes 2"),
        ('nice "/srv/my env/bin/python3.12" -P -m barnabas serve', f"nice {COMMAND} serve"),
    ],
)
def test_a_generated_unit_gets_the_command(line, expected):
    assert rules.choose_command_line("unit", line, line, [COMMAND]) == expected


@pytest.mark.parametrize("generated", [None, f"{COMMAND} serve"])
def test_the_users_own_line_for_another_program_is_refused(generated):
    with pytest.raises(SetupError, match="would not use this package"):
        rules.choose_command_line("unit", "/srv/bin/python -P -m barnabas serve", generated, [COMMAND])
