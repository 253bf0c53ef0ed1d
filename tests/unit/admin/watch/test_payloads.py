"""Each service gets the body that it documents. The URLs of real services are only parsed."""

import json
from email.header import decode_header, make_header
from unittest.mock import patch
from urllib.parse import urlsplit

import pytest

from admin.diagnosis.finding import Finding, Severity
from admin.diagnosis.kinds import GROUP_STUCK
from admin.watch.notification import Event, Notification
from admin.watch.payloads import build_payload, choose_format
from admin.watch.receivers import HttpReceiver
from common import tcp
from tests.support.watcher import SECRET, running_receiver

NAME = "<users/all> ``` @everyone [a](b) " + "\N{PACKAGE}" * 20
FINDING = Finding(GROUP_STUCK, Severity.WARNING, NAME, "restart it")


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("discord.com/api/webhooks/1/x?thread_id=2", "discord"),
        ("ptb.DiscordApp.com./api/v10/webhooks/1/x", "discord"),
        ("discord.com/api/webhooks/1/x/slack/?wait=true", "json"),
        ("discord.com.example/api/webhooks/1/x", "json"),
        ("chat.googleapis.com/v1/spaces/a/messages?key=b", "google-chat"),
        ("prod-1.westus.logic.azure.com:443/workflows/a", "workflow"),
        ("a.b.environment.api.powerplatform.com/powerautomate/a", "workflow"),
        ("prod-1.westus.logic.azure.com/workflows/a#json", "json"),
        ("ntfy.sh/alerts", "ntfy"),
        ("me:secret@ntfy.example/alerts?tpl=no", "ntfy"),
        ("push.example/alerts#ntfy", "ntfy"),
        ("ntfy.sh/alerts?tpl=yes&m={{.text}}", "json"),
        ("ntfy.sh/alerts?template=mine", "json"),
        ("chat.example/hooks/ntfy.sh#general", "json"),
    ],
)
def test_the_url_decides_the_format(url, expected):
    assert choose_format(urlsplit(f"https://{url}")) == expected


@pytest.fixture(params=[1, 500])
def message(request):
    return Notification(Event.PROBLEM, [FINDING] * request.param, host="büro", effect="a consumer is stuck")


@pytest.fixture
def receiver(monkeypatch):
    monkeypatch.setenv("no_proxy", "*")
    with running_receiver() as running:
        yield running


def post(receiver, service, message):
    HttpReceiver(f"{receiver.url}#{service}").post(message)
    assert receiver.path == f"/{SECRET}" + ("?wait=true" if service == "discord" else "")
    return receiver.messages[-1]


def test_discord(receiver, message):
    sent = post(receiver, "discord", message)
    assert sent == {"content": sent["content"], "allowed_mentions": {"parse": []}}
    assert len(sent["content"].encode("utf-16-le")) <= 2 * 2000
    title, block, rest = sent["content"].split("```")
    assert (title.strip(), rest) == (message.title, "")
    assert "restart it" in block


@pytest.mark.parametrize(("query", "sent"), [("thread_id=2", "thread_id=2&wait=true"), ("wait=false", "wait=false")])
def test_discord_keeps_the_users_parameters(receiver, query, sent):
    HttpReceiver(f"{receiver.url}?{query}#discord").post(Notification(Event.TEST))
    assert receiver.path == f"/{SECRET}?{sent}"


def test_google_chat(receiver, message):
    [(field, text)] = post(receiver, "google-chat", message).items()
    assert field == "text" and text.startswith(message.title)
    assert "restart it" in text and "<users" not in text and len(text) <= 4096


def test_teams(receiver, message):
    sent = post(receiver, "teams", message)
    [attachment] = sent["attachments"]
    assert (sent["type"], attachment["contentType"]) == ("message", "application/vnd.microsoft.card.adaptive")
    assert attachment["content"]["type"] == "AdaptiveCard"
    title, _, finding, *_ = attachment["content"]["body"]
    assert title["text"] == message.title
    assert finding["inlines"] == [{"type": "TextRun", "text": f"warning [group-stuck]: {NAME}"}]
    assert len(json.dumps(sent)) < 28_000


def test_a_workflow_gets_the_card_and_keeps_the_released_fields(message):
    workflow, teams, plain = (
        json.loads(build_payload(urlsplit(f"http://127.0.0.1/#{each}"), message).body)
        for each in ("workflow", "teams", "json")
    )
    assert workflow.items() >= teams.items() and workflow.items() >= plain.items()


def test_ntfy(receiver, message):
    text = post(receiver, "ntfy", message)
    assert NAME in text and len(text.encode()) <= 4096
    assert str(make_header(decode_header(receiver.title))) == message.title
    assert "Title" not in build_payload(urlsplit(f"{receiver.url}?t=mine#ntfy"), message).headers


def test_receivers_use_the_connection_that_tries_all_addresses(receiver):
    with patch.object(tcp, "open_connection", wraps=tcp.open_connection) as connect:
        HttpReceiver(receiver.url).ping()
    assert (receiver.pings, connect.call_count) == (1, 1)
