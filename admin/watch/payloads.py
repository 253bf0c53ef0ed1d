"""Builds the request body that a chat service accepts. The webhook's URL determines the service. Pure."""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple
from urllib.parse import SplitResult, parse_qs

from admin.watch.notification import CHAT_CHARS_MAX, CUT_NOTICE, Notification

DISCORD_CHARS_MAX: Final = 2000
NTFY_BYTES_MAX: Final = 4000
"""The size limit of a message body for ntfy. That service turns a body above 4,096 bytes into an attachment."""
_WORKFLOW_DOMAINS: Final = (".logic.azure.com", ".logic.azure.us", ".api.powerplatform.com")
_NTFY_TEMPLATE_KEYS: Final = ("x-template", "template", "tpl")
_NTFY_TITLE_KEYS: Final = ("x-title", "title", "t")


class Payload(NamedTuple):
    body: str
    headers: Mapping[str, str] = {"Content-Type": "application/json"}


def choose_format(url: SplitResult) -> str:
    """Returns the name of the payload format for a webhook URL.

    The format is normally detected from the host name. The user can override it with a URL fragment such as #ntfy. That
    does not disturb the receiver, because HTTP never sends a fragment.
    """
    if url.fragment in _BUILDERS:
        return url.fragment
    host = f".{url.hostname}".rstrip(".")
    if host.endswith((".discord.com", ".discordapp.com")) and not url.path.rstrip("/").endswith("/slack"):
        return "discord"
    if host == ".chat.googleapis.com":
        return "google-chat"
    if host.endswith(_WORKFLOW_DOMAINS):
        return "workflow"
    if host.endswith(".webhook.office.com"):
        return "teams"
    if host.startswith(".ntfy.") and _read_parameter(url, _NTFY_TEMPLATE_KEYS) in ("", "no", "0", "false"):
        return "ntfy"
    return "json"


def build_query(url: SplitResult) -> str:
    """Returns the query string for a webhook request.

    For Discord, `wait=true` is added. Otherwise Discord would confirm a message before storing it.
    """
    if choose_format(url) == "discord" and not _read_parameter(url, ("wait",)):
        return "&".join(filter(None, (url.query, "wait=true")))
    return url.query


def build_payload(url: SplitResult, notification: Notification) -> Payload:
    payload = _BUILDERS[choose_format(url)](notification)
    if _read_parameter(url, _NTFY_TITLE_KEYS):  # The header would replace the user's own title.
        return payload._replace(headers={name: text for name, text in payload.headers.items() if name != "Title"})
    return payload


def _read_parameter(url: SplitResult, names: tuple[str, ...]) -> str:
    query = parse_qs(url.query.lower())
    return next((query[name][0] for name in names if name in query), "")


def _build_discord(notification: Notification) -> Payload:
    content = _format_code_block(notification, DISCORD_CHARS_MAX)
    return Payload(json.dumps({"content": content, "allowed_mentions": {"parse": []}}))


def _build_google_chat(notification: Notification) -> Payload:
    """Builds a Google Chat payload.

    Google Chat rejects unknown fields. It also has no way to escape a mention like <users/all>, so each `<` is replaced
    with a similar character.
    """
    text = _format_code_block(notification, CHAT_CHARS_MAX).replace("<", "\N{FULLWIDTH LESS-THAN SIGN}")
    return Payload(json.dumps({"text": text}), {"Content-Type": "application/json; charset=UTF-8"})


def _build_teams(notification: Notification) -> Payload:
    """Builds an Adaptive Card for Microsoft Teams. The body uses TextRun, because TextBlock interprets Markdown."""
    lines = filter(None, _shorten(notification.to_body(), CHAT_CHARS_MAX).split("\n"))
    title = {"type": "TextBlock", "text": notification.title, "weight": "Bolder", "wrap": True}
    paragraphs = [{"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": each}]} for each in lines]
    card = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "body": [title, *paragraphs],
    }
    attachment = {"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": None, "content": card}
    return Payload(json.dumps({"type": "message", "attachments": [attachment]}))


def _build_workflow(notification: Notification) -> Payload:
    """Builds a payload for a Microsoft workflow, with both a Teams card and the plain JSON fields.

    The standard Teams workflow reads the card, but a custom workflow may read the fields. The webhook URL does not show
    which kind of workflow receives the payload.
    """
    return Payload(json.dumps(json.loads(notification.to_json()) | json.loads(_build_teams(notification).body)))


def _build_ntfy(notification: Notification) -> Payload:
    title = notification.title
    if not title.isascii():
        title = f"=?UTF-8?B?{b64encode(title.encode()).decode()}?="  # RFC 2047
    headers = {"Content-Type": "text/plain; charset=utf-8", "Title": title}
    return Payload(_shorten(notification.to_body(), NTFY_BYTES_MAX), headers)


def _format_code_block(notification: Notification, limit: int) -> str:
    start, end = f"{notification.title}\n```\n", "\n```"
    body = notification.to_body().replace("`", "'")
    return start + _shorten(body, limit - len((start + end).encode())) + end


def _shorten(text: str, limit: int) -> str:
    """Shortens a text to `limit` bytes, and ends it with a notice that it was shortened.

    Chat services count characters in different ways, and a limit in bytes is safe for all of them.
    """
    data = text.encode()
    return text if len(data) <= limit else data[: limit - len(CUT_NOTICE)].decode(errors="ignore") + CUT_NOTICE


_BUILDERS: Final[Mapping[str, Callable[[Notification], Payload]]] = {
    "json": lambda notification: Payload(notification.to_json()),
    "discord": _build_discord,
    "google-chat": _build_google_chat,
    "teams": _build_teams,
    "workflow": _build_workflow,
    "ntfy": _build_ntfy,
}
