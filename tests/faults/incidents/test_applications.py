"""All situations of applications run side by side on one generated node, whose own watcher sends the messages."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from tests.faults.incidents.application import LIMIT_S, Application, after, read_login
from tests.faults.incidents.situations import INCIDENTS, NORMAL
from tests.features.setup.nodes import folder_nodes
from tests.support.remedies import read_commands
from tests.support.waiting import DEADLINE_S
from tests.support.watcher import running_receiver

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("application-incidents")]

HOLD_S = 20
SETTINGS = {
    "barnabas.lag.sample.interval.ms": 1000,
    "barnabas.lag.stuck.ms": LIMIT_S * 1000,
    "log.retention.check.interval.ms": 2000,
    "group.initial.rebalance.delay.ms": 0,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 1000,
    "transaction.partition.verification.enable": "false",
}
REPAIRED = ("old_password", "write_denied", "read_denied", "too_large", "jobs_dropped", "dead_letters")
"""At the end, the test runs the commands that the watcher has sent for these, and they work again."""
ACCEPTED = {"one_too_few": "", "quiet_job": "If it will never read", "no_workers": ""}
"""For these it runs a command that accepts the wait, below the advice that begins so, or else the last one."""
SINGLE_LOSSES = ("all_deleted",)
"""These end by themselves, after one limit."""
ENDING = (*REPAIRED, *ACCEPTED)


def set_up(node, receiver):
    node.init()
    with node.file.open("a") as file:
        file.writelines(f"{key}={value}\n" for key, value in SETTINGS.items())
    options = f"--interval 2s --hold {HOLD_S}s --webhook {receiver.url} --ignore disk-*"  # The disk is the host's.
    options += " --ignore dead-letters-unread"  # That note lasts for a day, so no repair here could end it.
    (node.folder / "watch.env").write_text(f"no_proxy=127.0.0.1\nOPTIONS={options}\n")
    node.run("service", "restart")
    node.run("client", "shop")


def find_causes(applications, case, part="findings"):
    return [each for each in applications[case].find_reports(part) if each["kind"] in INCIDENTS[case][1].split("|")]


def repair(applications, case):
    app = applications[case]
    app.successes = 0
    app.is_repaired = True
    for finding in find_causes(applications, case)[-1:]:
        for words in read_commands(finding["remedy"], ACCEPTED.get(case, "")):
            app.node.run(*words)
    app.login = read_login(app.node, app.login["sasl.username"])


def run_explanations(node, receiver):
    """Runs one `explain` command for each kind."""
    remedies = {each["kind"]: each["remedy"] for message in list(receiver.messages) for each in message["findings"]}
    for remedy in remedies.values():
        if "barnabas explain" in (first_step := "\n".join(remedy.splitlines()[:2])):
            for words in read_commands(first_step):
                done = node.run(*words, code=None)
                assert done.stdout and done.returncode in (0, 1), done


@pytest.fixture(scope="module")
def receiver():
    with running_receiver() as running:
        yield running


@pytest.fixture(scope="module")
def applications(tmp_path_factory, receiver):
    """Returns them after their run."""
    plays = {case: play for case, (play, _) in INCIDENTS.items()} | NORMAL
    stopping = threading.Event()
    with (
        folder_nodes(tmp_path_factory.mktemp("incidents"), 1) as (node,),
        ThreadPoolExecutor(len(plays) + len(ENDING)) as pool,
    ):
        set_up(node, receiver)
        admin, producer = AdminClient(read_login(node, "shop")), Producer(read_login(node, "shop"))
        apps = {case: Application(case, node, admin, producer, receiver.messages, stopping) for case in plays}
        runs = [pool.submit(play, apps[case]) for case, play in plays.items()]

        def feed(until):
            while not until():
                for app, run in zip(apps.values(), runs, strict=True):
                    app.write(app.inputs)
                    if run.done():
                        run.result()
                producer.poll(0)
                stopping.wait(1)

        try:
            is_overdue = after(4 * LIMIT_S + DEADLINE_S)
            feed(lambda: all(find_causes(apps, case) for case in INCIDENTS) or is_overdue())
            feed(after(LIMIT_S))  # A false alarm may come later than the true ones.
            for app in apps.values():
                app.ended_by_itself = app.find_reports("ended")
            repairs = [pool.submit(repair, apps, case) for case in ENDING]
            is_overdue = after(2 * LIMIT_S + DEADLINE_S)
            feed(lambda: all(find_causes(apps, case, "ended") for case in ENDING + SINGLE_LOSSES) or is_overdue())
            for each in repairs:
                each.result()
            run_explanations(node, receiver)
            queue = apps["jobs_dropped"]
            queue.successes = node.read_values(f"dlq.{queue.name}").count("order")
        finally:
            stopping.set()
    return apps


@pytest.mark.parametrize("case", SINGLE_LOSSES)
def test_a_single_loss_is_reported_and_ends(applications, case):
    assert {each["kind"] for each in applications[case].find_reports()} == {INCIDENTS[case][1]}
    assert find_causes(applications, case, "ended")


@pytest.mark.parametrize("case", [each for each in INCIDENTS if each not in SINGLE_LOSSES])
def test_an_incident_is_reported_with_its_cause_and_does_not_end(applications, case):
    assert find_causes(applications, case), applications[case].find_reports()
    ended = {each["kind"] for each in applications[case].ended_by_itself}
    assert ended.isdisjoint(["group-stuck", *INCIDENTS[case][1].split("|")])


@pytest.mark.parametrize("case", ENDING)
def test_the_command_in_the_message_ends_the_problem(applications, case):
    assert find_causes(applications, case, "ended")
    assert case in ACCEPTED or applications[case].successes


@pytest.mark.parametrize("case", NORMAL)
def test_a_normal_situation_is_quiet(applications, case):
    assert applications[case].find_reports() == []


def test_every_finding_belongs_to_an_incident(applications, receiver):
    explained = {each["text"] for case in INCIDENTS for each in applications[case].find_reports()}
    assert {each["text"] for message in receiver.messages for each in message["findings"]} == explained
    assert "Traceback" not in (applications["healthy"].node.folder / "node.log").read_text()
