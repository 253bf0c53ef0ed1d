"""Calls that run side by side share round trips, and keep their own retries, limits and errors."""

import signal
import threading
from collections import Counter
from contextlib import ExitStack, contextmanager
from functools import partial

import pytest

from client.addresses import Address
from client.client import Client
from client.errors import RefusedError, UnreachableError, check
from client.settings import Settings
from protocol.apis import METADATA
from protocol.errors import ErrorCode
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.support.round_trips import counting_round_trips
from tests.support.waiting import DEADLINE_S
from tests.unit.client.scripted_broker import ScriptedBroker
from tests.unit.client.test_client import NOBODY, Time


@contextmanager
def brokers(answer=lambda name: 0, count=1):
    """`answer` returns a topic's error code, or None to hang up."""

    def respond(request):
        code = answer(name := request.topics[0].name)
        topic = MetadataResponse.MetadataResponseTopic(name=name, error_code=code)
        return None if code is None else MetadataResponse(topics=[topic])

    with ExitStack() as stack:
        running = [stack.enter_context(ScriptedBroker({METADATA: 9}, respond).running()) for _ in range(count)]
        addresses, time = [Address("127.0.0.1", each.port) for each in running], Time()
        settings = Settings(request_timeout_s=DEADLINE_S, api_timeout_s=DEADLINE_S)
        yield stack.enter_context(Client(addresses, settings, clock=lambda: time.now, sleep=time.sleep)), addresses


def ask(client, address, name):
    request = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name=name)])
    (topic,) = client.ask_at(address, request, MetadataResponse).topics
    check(topic.error_code)
    return topic.name


def test_each_step_of_all_calls_takes_one_round_trip():
    names = [str(each) for each in range(100)]
    with brokers() as (client, [address]):
        client.connection(address)
        with counting_round_trips() as trips:
            assert list(client.map(lambda name: ask(client, address, ask(client, address, name)), names)) == names
    assert len(trips) == 2


def test_more_calls_and_bytes_than_fit_at_once():
    names = [f"{each:030000}" for each in range(400)]
    with brokers() as (client, [address]):
        assert list(client.map(partial(ask, client, address), names)) == names


def test_brokers_are_asked_at_the_same_time_and_fail_alone():
    all_asked = threading.Barrier(3)
    with brokers(lambda _: 0 * all_asked.wait(DEADLINE_S), 3) as (client, addresses):
        results = client.map(lambda address: ask(client, address, "t"), [*addresses, NOBODY])
        assert [next(results) for _ in addresses] == ["t"] * 3
        with pytest.raises(UnreachableError, match=str(NOBODY)):
            next(results)


def test_only_calls_without_a_result_are_retried():
    seen, failures = Counter(), {"moving": ErrorCode.LEADER_NOT_AVAILABLE, "lost": None}

    def answer(name):
        seen[name] += 1
        return failures.pop(name, 0)

    with brokers(answer) as (client, [address]):
        names = ["good", "moving", "lost"]
        assert list(client.map(lambda name: client.retry(partial(ask, client, address, name)), names)) == names
    assert seen == {"good": 1, "moving": 2, "lost": 2}


@pytest.mark.parametrize("names", [["denied"], ["good", "denied"]])
def test_an_error_is_raised_in_its_place(names):
    with brokers(lambda name: ErrorCode.TOPIC_AUTHORIZATION_FAILED * (name == "denied")) as (client, [address]):
        results = client.map(partial(ask, client, address), names)
        assert [next(results) for _ in names[:-1]] == names[:-1]
        with pytest.raises(RefusedError):
            next(results)
        assert ask(client, address, "later") == "later"


def test_a_refusal_can_take_the_place_of_its_result():
    with brokers(lambda name: ErrorCode.TOPIC_AUTHORIZATION_FAILED * (name == "denied")) as (client, [address]):
        names = ["denied", "good"]
        outcomes = client.map_outcomes(partial(ask, client, address), names)
        assert list(outcomes) == names and isinstance(outcomes["denied"], RefusedError)
        assert client.map_successes(partial(ask, client, address), names) == {"good": "good"}


def test_each_call_has_its_own_timeout_and_retries_do_not_extend_it():
    with brokers(lambda _: ErrorCode.LEADER_NOT_AVAILABLE) as (client, [address]):

        def give_up(seconds):
            with client.timeout(seconds), pytest.raises(UnreachableError, match=f"within {seconds} s"):
                client.retry(partial(ask, client, address, "t"))

        client.map_by_key(give_up, [20, 30])
        assert client.api_timeout_s == DEADLINE_S


def test_a_signal_handler_can_use_a_clone_while_a_batch_waits():
    is_handled, answers = threading.Event(), []

    def interrupt(name):
        if name == "first":
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
            is_handled.wait(DEADLINE_S)
        return 0

    def clean_up(*_):
        with client.clone() as own:
            answers.extend(own.map(partial(ask, own, other), "ab"))
        is_handled.set()

    before = signal.signal(signal.SIGUSR1, clean_up)
    try:
        with brokers(interrupt, count=2) as (client, [address, other]):
            answers.extend(client.map(partial(ask, client, address), ["first", "second"]))
    finally:
        signal.signal(signal.SIGUSR1, before)
    assert answers == ["a", "b", "first", "second"]
