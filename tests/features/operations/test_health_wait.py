"""`barnabas cluster health --wait`."""

import json

import pytest

from barnabas.testing import Broker
from client.errors import LoginRefusedError, UnreachableError
from commands.client.operations import health
from tests.support.kafka_commands import Commands, started
from tests.support.waiting import DEADLINE_S


@pytest.fixture(scope="module")
def broker():
    with Broker() as broker:
        yield broker


@pytest.mark.extended
def test_it_waits_for_a_node_to_start():
    with Broker() as broker:
        broker.kill()
        assert "Connection refused" in Commands(broker.bootstrap_servers).refusal("cluster health --wait 0.2s")
        with started(f"cluster health --wait {DEADLINE_S}s -b {broker.bootstrap_servers}") as waiting:
            assert b"trying again" in waiting.stderr.readline()
            broker.start()
            assert (waiting.wait(DEADLINE_S), json.load(waiting.stdout)["is_healthy"]) == (0, True)


def test_it_outlasts_problems_that_may_pass_and_no_others(broker, monkeypatch):
    outcomes = []

    def check(client, real=health.health):
        outcome = outcomes.pop(0) if len(outcomes) > 1 else outcomes[0]
        if isinstance(outcome, Exception):
            raise outcome
        return {**real(client), **outcome}

    monkeypatch.setattr(health, "health", check)
    monkeypatch.setattr(health, "POLL_S", 0.001)
    run, fenced = Commands(broker.bootstrap_servers), {"is_healthy": False, "fenced": [2]}
    outcomes[:] = [UnreachableError("starting"), fenced, {}]
    assert run.rows(f"cluster health --wait {DEADLINE_S}s")[0]["is_healthy"]
    outcomes[:] = [fenced]
    done = run.run("cluster health --wait 0.1s")
    assert (done.code, json.loads(done.out)["fenced"]) == (1, [2])
    outcomes[:] = [LoginRefusedError("wrong password"), {}]
    assert "wrong password" in run.refusal(f"cluster health --wait {DEADLINE_S}s")
