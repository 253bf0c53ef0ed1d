"""A real Chromium, and the processes whose pages it shows."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from axe_playwright_python.base import AXE_SCRIPT
from playwright.sync_api import Browser, ConsoleMessage, Dialog, Page, Request, expect, sync_playwright

from tests.support.needs import needs_tool
from tests.support.node import ROOT

FLAGS: Final = (
    *("--no-sandbox", "--disable-gpu", "--no-first-run"),
    # Without these, Chromium contacts Google's servers.
    *("--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync"),
)
DEADLINE_MS: Final = 60_000
PHONE: Final[dict[str, Any]] = {"viewport": {"width": 375, "height": 740}, "is_mobile": True, "has_touch": True}
_AXE: Final = """async () => {
    const options = { resultTypes: ["violations"], preload: false };
    const { violations } = await axe.run({ exclude: "tbody tr:nth-child(n + 13)" }, options);
    return violations.flatMap(({ id, nodes }) => nodes.map((each) => `${id}: ${each.html} ${each.failureSummary}`));
}"""
"""All its rules. The further rows of a table are like the first twelve, and would take most of the time."""


@contextmanager
def chromium() -> Iterator[Browser]:
    program = shutil.which("chromium") or shutil.which("chromium-browser")
    needs_tool(program is not None, "Chromium: apt install chromium")
    expect.set_options(timeout=DEADLINE_MS)
    with sync_playwright() as driver, driver.chromium.launch(executable_path=program, args=FLAGS) as browser:
        yield browser


@contextmanager
def tab(browser: Browser, address: str, **options: Any) -> Iterator[Page]:
    """A user with separate cookies. A script's error, a dialog, or a request to another host fails the test."""
    complaints: list[str] = []

    def hear(message: ConsoleMessage) -> None:
        # Chromium reports each page with a refusal or a failure. Tests look at these pages themselves.
        if not re.search(r"status of (40[0134]|429|502)|ERR_CONNECTION_", message.text):
            complaints.append(message.text)

    def refuse(dialog: Dialog) -> None:
        complaints.append(dialog.message)
        dialog.dismiss()

    def note(request: Request) -> None:
        if not request.url.startswith(address):
            complaints.append(request.url)

    with browser.new_context(base_url=address, **options) as context:
        context.set_default_timeout(DEADLINE_MS)
        page = context.new_page()
        page.on("console", hear)
        page.on("pageerror", lambda error: complaints.append(str(error)))
        page.on("dialog", refuse)
        page.on("request", note)
        yield page
    assert complaints == [], complaints


def visit(page: Page, address: str, status: int = 200) -> str:
    """Opens a page, waits for its late parts, and returns its text."""
    answer = page.goto(address)
    expect(page.locator(".wait")).to_have_count(0)
    text = page.locator("body").inner_text()
    assert answer is not None and answer.status == status, (address, text[:1000])
    return text


def faults(page: Page) -> list[str]:
    """Returns all that axe finds in the page as it is now, and whether the page is wider than the screen."""
    if not page.evaluate("'axe' in window"):
        page.evaluate(AXE_SCRIPT)
    found: list[str] = page.evaluate(_AXE)
    return [f"{page.url}: {each}" for each in found] + _overflow(page)


def log_in(page: Page, password: str, user: str | None = None) -> None:
    if user is not None:
        page.get_by_label("User").fill(user)
    page.get_by_label("Password").fill(password)
    page.get_by_role("button", name="Log in").click()
    page.wait_for_url(lambda url: "/login" not in url)


def _overflow(page: Page) -> list[str]:
    assert page.viewport_size is not None
    width = page.evaluate("document.documentElement.scrollWidth")
    return [f"{page.url}: {width} pixels wide"] if width > page.viewport_size["width"] else []


@contextmanager
def serving(command: str, *arguments: str) -> Iterator[str]:
    """Runs `barnabas console` or `barnabas registry` on a free port, and yields the address that it prints."""
    line = [sys.executable, "-m", "barnabas", command, "--port", "0", *arguments]
    with subprocess.Popen(line, cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            found = re.search(r"http://\S+", process.stdout.readline())
            assert found is not None
            yield found[0]
        finally:
            process.terminate()
    assert process.returncode == 0
