"""Everything that shows a group agrees with what its application has really done, or says "unknown".

Seeded applications run against a node in virtual time. Producers and commits pause while `group describe`,
`explain group`, `top` and the console's pages are read, so each of them must arrive at the same figures.
"""

import asyncio
import html
import random
import re
import time
from dataclasses import dataclass, field

import pytest

from client.addresses import Address
from client.client import Client
from gateway.console.login import without_login
from gateway.console.pages import Pages
from gateway.console.poller import _Sampler
from gateway.console.serving import app_of
from gateway.console.user_context import ConsoleConfig, UserContext
from gateway.http.clients import ClientPool
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tests.support.asgi import ask
from tests.support.virtual_cluster import PORT
from tests.support.virtual_commands import run_blocking, run_command
from tests.support.virtual_consumers import SESSION_S, AssigningConsumer, ClassicConsumer, ModernConsumer
from tests.support.virtual_topics import TopicCluster
from tests.unit.gateway.console.test_pages import FakeDoctor, FakePoller, WithoutSeries

TOPICS = {"orders": 3, "clicks": 1}
GROUP = "billing"
SETTLE_S = 12
"""Members have finished a rebalance by then, and the coordinator has sampled the offsets."""


@dataclass
class Application:
    """The consumers of one group, and the truth about them."""

    cluster: TopicCluster
    rng: random.Random
    consumer_type: type
    ends: dict = field(default_factory=lambda: {(name, each): 0 for name in TOPICS for each in range(TOPICS[name])})
    committed: dict = field(default_factory=dict)
    running: list = field(default_factory=list)
    stopped_static: int = 0
    """The static members that have closed, and whose sessions have not timed out."""
    last_change: str | None = None
    """Whether a member last "joined" or "left"."""

    @property
    def lag(self):
        """Its consumers start at the earliest offset."""
        return sum(end - self.committed.get(each, 0) for each, end in self.ends.items())

    async def produce(self):
        for each in self.ends:
            for _ in range(self.rng.randint(1, 4)):
                assert not await self.cluster.produce(*each, size=1)
                self.ends[each] += 1

    async def start(self, instance_id=None):
        self.running.append(self.consumer_type(self.cluster, GROUP, TOPICS, instance_id))
        self.last_change = "joined"
        await asyncio.sleep(SETTLE_S)

    async def commit(self, *, is_slow=False, topics=TOPICS):
        offsets = {
            each: self.rng.randrange(self.committed.get(each, 0), end) if is_slow else end
            for each, end in self.ends.items()
            if each[0] in topics
        }
        await self.running[-1].commit(offsets)
        self.committed |= offsets

    async def close_oldest(self):
        consumer = self.running.pop(0)
        await consumer.close()
        if consumer.instance_id is None:
            self.last_change = "left"
        else:
            self.stopped_static += 1
        await asyncio.sleep(SETTLE_S)

    async def crash(self):
        self.running.pop().crash()
        await asyncio.sleep(SESSION_S + SETTLE_S)
        self.last_change = "left"


# Each story yields at the moments at which the statements are checked.


async def healthy(app):
    await app.start()
    for _ in range(2):
        await app.produce()
        await app.commit()
        yield


async def slow(app):
    await app.start()
    for _ in range(2):
        await app.produce()
        await app.commit(is_slow=True)
        await asyncio.sleep(app.rng.uniform(10, 70))
        yield


async def crashed_before_a_commit(app):
    await app.produce()
    await app.start()
    yield
    await app.crash()
    await app.produce()
    yield


async def crashed_after_a_commit(app):
    await app.produce()
    await app.start()
    await app.commit(is_slow=app.rng.random() < 0.5)
    await app.crash()
    yield
    await app.produce()
    yield


async def commits_in_only_one_topic(app):
    await app.produce()
    await app.start()
    await app.commit(topics=["orders"])
    yield


async def static(app):
    await app.produce()
    await app.start("a")
    await app.start("b")
    await app.commit()
    await app.close_oldest()
    await app.produce()
    yield
    await app.start("a")
    app.stopped_static = 0
    yield


async def deployment(app):
    await app.produce()
    await app.start()
    await app.commit(is_slow=True)
    await app.start()
    app.running[0].rejoins = True
    await asyncio.sleep(SETTLE_S)
    yield
    await app.close_oldest()
    await app.commit()
    yield


async def changes_to_assign(app):
    await app.produce()
    await app.start()
    await app.commit(is_slow=True)
    await app.close_oldest()
    app.running.append(AssigningConsumer(app.cluster, GROUP, TOPICS))
    await app.produce()
    await app.commit(is_slow=True)
    yield


STORIES = (healthy, slow, crashed_before_a_commit, crashed_after_a_commit, commits_in_only_one_topic, static)
CASES = [
    *(
        (story, each)
        for story in (*STORIES, deployment, changes_to_assign)
        for each in (ClassicConsumer, ModernConsumer)
    ),
    *((story, AssigningConsumer) for story in (healthy, slow, crashed_after_a_commit)),
]


def read_console(cluster):
    """Returns the text of the group's lag on each page, and the sentences of its explanation."""
    with Client([Address(cluster.machines[0].host, PORT)]) as client:
        view = _Sampler(client, ()).take()
        setup = ConsoleConfig("kafka:9092")
        clients = ClientPool(lambda: client, time.monotonic)
        app = without_login(
            app_of(setup, Pages(setup)), UserContext(clients, FakePoller(view), FakeDoctor(), WithoutSeries())
        )
        in_row = rf'(?s)id={GROUP}">.*?<td class="n"[^>]*>(.*?)</td>'
        places = {
            "/": in_row,
            "/groups": in_row,
            f"/group?id={GROUP}": r'(?s)>Lag</h2>.*?class="now">.*?<b\b[^>]*>(.*?)</b>',
        }
        lags = {page: strip_tags(re.search(pattern, ask(app, page).text)[1]) for page, pattern in places.items()}
        explanation = re.findall("<li>(.*?)</li>", ask(app, f"/group/explanation?id={GROUP}").text)
    return lags, list(map(strip_tags, explanation))


def strip_tags(text):
    return html.unescape(re.sub("<[^>]*>", "", text)).strip()


def parse_console_lag(text):
    return int(re.sub(r"\D", "", text) or 0), text.replace(",", "").isdecimal()


def parse_explained_lag(text):
    behind = re.search(r"It is (at least )?(\d+) records? behind", text)
    is_caught_up = bool(re.search("no lag|read all", text))
    return (int(behind[2]), not behind[1]) if behind else (0, is_caught_up)


async def check_statements(app):
    cluster = app.cluster
    [described] = (await run_command(cluster, "group", "describe", GROUP)).rows
    [explained] = (await run_command(cluster, "explain", "group", GROUP)).rows
    [top] = (await run_command(cluster, "top", "-n", "1", "-i", "0.2")).rows[0]["groups"]
    pages, page_sentences = await run_blocking(cluster, lambda: read_console(cluster))
    explanations = {"explain group": explained["explanation"], "the console's explanation": page_sentences}
    lags = {
        "group describe": (described["lag"], described["lag_is_whole"]),
        "top": (top["lag"], top["lag_is_whole"]),
        **{page: parse_console_lag(text) for page, text in pages.items()},
        **{source: parse_explained_lag(" ".join(each)) for source, each in explanations.items()},
    }
    assert len(set(lags.values())) == 1, lags
    lag, is_whole = lags["top"]
    assert lag == app.lag if is_whole else lag <= app.lag, (lags, app.lag)
    # "Unknown" must not be the answer where the offsets show everything.
    assert is_whole or app.committed.keys() != app.ends.keys()

    members = sum(type(each) is not AssigningConsumer for each in app.running) + app.stopped_static
    assert len(described["members"]) == len(explained["members"]) == members
    assert described["state"] == explained["state"] == top["state"]
    assert explained["waits_for"] == []
    for sentences in explanations.values():
        check_sentences(app, sentences, members)
    assert "--metrics" not in " ".join(page_sentences)


def check_sentences(app, sentences, members):
    text = " ".join(sentences)
    assert not re.search("topics have changed|other topics|more partitions", text), "no topic has changed"
    assert not re.search("waits for|waiting for", text), "no rebalance is in progress"
    assert not (app.running and re.search("no consumer reads", text))
    assert ("no member is assigned" in text) <= (not members)
    knows_stops = app.consumer_type is ModernConsumer
    assert ("stopped" in text) == bool(knows_stops and app.stopped_static), text
    if app.consumer_type is not AssigningConsumer:
        assert re.findall(r" (joined|left)\.", text) == [app.last_change], text
    states = [each.partition("; ")[2] for each in sentences if re.match(r"(orders|clicks)-\d", each)]
    assert len(states) == len(set(states)), "partitions in the same state share a sentence"


@pytest.mark.parametrize("seed", [1, *(pytest.param(each, marks=pytest.mark.long) for each in (2, 3))])
@pytest.mark.parametrize(("story", "consumer_type"), CASES, ids=lambda each: each.__name__)
def test_all_statements_about_a_group_are_true_and_agree(story, consumer_type, seed):
    cluster = TopicCluster(1, {"offsets.topic.num.partitions": "1"}, seed=seed)

    async def test():
        for name, count in TOPICS.items():
            await cluster.create(name, *[[1]] * count)
        while (await cluster.ask(FindCoordinatorRequest(key=GROUP), 3, FindCoordinatorResponse)).error_code:
            await asyncio.sleep(1)
        await asyncio.sleep(1)
        app = Application(cluster, random.Random(seed), consumer_type)
        async for _ in story(app):
            await check_statements(app)
        for each in app.running:
            each.crash()

    cluster.run(test)
