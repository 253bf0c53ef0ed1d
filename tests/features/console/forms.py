"""Sends the forms of pages as a browser without scripts does."""

from __future__ import annotations

import re
from html import unescape
from typing import Final, NamedTuple
from urllib.parse import urlencode

from starlette.types import ASGIApp

from tests.support.asgi import Answer, ask

ORIGIN: Final = {"origin": "http://127.0.0.1:8080"}
_CONFIRMATION: Final = r'name="confirmation" value="([^"]+)"'


class Form(NamedTuple):
    """A page with a form, which stays open."""

    app: ASGIApp
    address: str
    page: Answer
    cookie: str

    def submit(self, **fields: str) -> Form:
        """Sends the form with these fields filled in, and returns the response as the next page."""
        hidden = re.findall(r'<input type="hidden" name="([\w-]+)" value="([^"]*)">', _form_in(self.page))
        body = urlencode({**{name: unescape(value) for name, value in hidden}, **fields}).encode()
        return self._replace(page=ask(self.app, self.address, "POST", {**ORIGIN, "cookie": self.cookie}, body))

    def confirm(self, **fields: str) -> Form:
        """Presses the button of the page's preview."""
        (confirmation,) = re.findall(_CONFIRMATION, self.page.text)
        return self.submit(confirmation=confirmation, **fields)

    @property
    def has_preview(self) -> bool:
        return re.search(_CONFIRMATION, self.page.text) is not None


def open_form(app: ASGIApp, address: str) -> Form:
    page = ask(app, address)
    assert page.status == 200, page.text
    return Form(app, address, page, cookie_in(page))


def send(app: ASGIApp, address: str, /, **fields: str) -> Answer:
    """Opens a page, and sends its form with these fields filled in. Confirms a preview that the page opens with."""
    form = open_form(app, address)
    return (form.confirm if form.has_preview else form.submit)(**fields).page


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
