"""Sends the forms of pages as a browser without scripts does."""

from __future__ import annotations

import re
from html import unescape
from typing import Final
from urllib.parse import urlencode

from starlette.types import ASGIApp

from tests.support.asgi import Answer, ask

ORIGIN: Final = {"origin": "http://127.0.0.1:8080"}


def send(app: ASGIApp, address: str, /, **fields: str) -> Answer:
    """Opens a page, and sends its form with these fields filled in."""
    page = ask(app, address)
    assert page.status == 200, page.text
    hidden = re.findall(r'<input type="hidden" name="([\w-]+)" value="([^"]*)">', _form_in(page))
    body = urlencode({**{name: unescape(value) for name, value in hidden}, **fields}).encode()
    return ask(app, address, "POST", {**ORIGIN, "cookie": cookie_in(page)}, body)


def filled(app: ASGIApp, address: str) -> dict[str, str]:
    """Returns the visible fields of a page's form, as the page has filled them in."""
    form = _form_in(ask(app, address))
    found = re.findall(r'<input name="([\w-]+)" value="([^"]*)"', form)
    found += re.findall(r'<input type="checkbox" name="([\w-]+)" value="([^"]*)" checked', form)
    found += re.findall(r'<textarea[^>]* name="([\w-]+)"[^>]*>\n?(.*?)</textarea>', form, re.DOTALL)
    found += re.findall(r'<select name="([\w-]+)"(?:(?!</select>).)*value="([^"]*)" selected', form, re.DOTALL)
    return {name: unescape(value).replace("\n", "\r\n") for name, value in found}


def cookie_in(answer: Answer) -> str:
    return answer.headers["set-cookie"].partition(";")[0]


def _form_in(page: Answer) -> str:
    return page.text[page.text.rindex('method="post"') :]
