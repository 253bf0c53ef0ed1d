"""`barnabas doctor --watch`: checks the cluster periodically, and sends notifications to alert receivers such as
webhooks.
"""

from __future__ import annotations

import argparse
import gc
import os
import signal
import socket
import sys
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import NoReturn

from admin.diagnosis.collector import SnapshotCollector
from admin.diagnosis.end_offsets import StableTopics
from admin.watch.checks import Check, evaluate_snapshot, report_failure
from admin.watch.notification import Event, Notification
from admin.watch.outbox import Delivery, Outbox
from admin.watch.receivers import DeliveryError, HttpReceiver, run_command
from admin.watch.tracker import ProblemTracker
from client.errors import ClientError
from commands.arguments import bootstrap_of, output_format, usage_error
from commands.secret_files import read_urls
from commands.terminal.rows import OutputMode
from common.escaping import escape, escape_lines
from common.exits import FAILED, OK


def watch(options: argparse.Namespace, new_collector: Callable[[], SnapshotCollector]) -> NoReturn:
    """Checks the cluster at an interval forever, and sends notifications about its problems.

    `new_collector` is called for each check. It reads the client's configuration files again, so that renewed
    credentials need no restart.
    """
    outboxes = [(Outbox(name, _warn), send) for name, send in _read_senders(options).items()]
    pings = [(Outbox(name, _warn), each.ping) for name, each in _read_urls(options, "ping").items()]
    new_collector()  # Unusable options end the command now. Later they are a problem like any other.
    if not outboxes and not pings:
        _warn("messages are only printed, because there is no --notify, --webhook or --ping")
    signal.signal(signal.SIGTERM, lambda *_: os._exit(OK))  # The first process of a container has no default action.
    cluster = bootstrap_of(options)
    tracker = ProblemTracker(options.hold)
    stable_topics: StableTopics = {}
    while True:
        begun_s = time.monotonic()
        check = _check(new_collector, options.ignore, tracker.needs_rebalances, stable_topics)
        if (due := tracker.update(check, begun_s)) is not None:
            notification = _add_origin(due, cluster)
            for outbox, send in outboxes:
                outbox.send(partial(send, notification))
            is_json = output_format(options) is OutputMode.JSON
            with suppress(*([OSError] if outboxes or pings else [])):  # The log may be on the disk that is full.
                print(notification.to_json() if is_json else notification.to_text(), flush=True)
        # A service that already calls the machine dead has nothing new to say when it dies.
        is_owner_informed = any(outbox.is_idle for outbox, _ in outboxes)
        if tracker.is_healthy or (tracker.has_only_warnings and is_owner_informed):
            for outbox, ping in pings:
                outbox.try_now(ping)
        time.sleep(max(0.0, begun_s + options.interval - time.monotonic()))


def try_receivers(options: argparse.Namespace) -> int:
    """Sends one test notification or ping to each alert receiver, and returns the exit code."""
    notification = _add_origin(Notification(Event.TEST), bootstrap_of(options))
    deliveries: dict[str, Delivery] = {
        name: partial(send, notification) for name, send in _read_senders(options).items()
    }
    deliveries |= {name: each.ping for name, each in _read_urls(options, "ping").items()}
    if not deliveries:
        usage_error(options, "--test-receivers needs --notify, --webhook or --ping")
    code = OK
    for name, deliver in deliveries.items():
        try:
            deliver()
            print(f"{name} has accepted the test.")
        except DeliveryError as error:
            _warn(f"{name} has failed: {error}")
            code = FAILED
    return code


def _add_origin(notification: Notification, cluster: str) -> Notification:
    now = datetime.now().astimezone().isoformat(timespec="seconds")
    return notification._replace(host=socket.gethostname(), cluster=cluster, time=now)


def _check(
    new_collector: Callable[[], SnapshotCollector],
    ignored: list[str],
    reads_rebalances: bool,
    stable_topics: StableTopics,
) -> Check:
    gc.disable()  # A snapshot has several objects for each partition, which the collector would scan in vain.
    try:
        snapshot = new_collector().run(reads_rebalances=reads_rebalances, stable_topics=stable_topics)
        return evaluate_snapshot(snapshot, ignored)
    except ClientError as error:
        return report_failure(str(error))
    except Exception as error:  # A watcher that exits tells nobody.
        _warn(traceback.format_exc())
        return report_failure(repr(error))
    finally:
        gc.enable()


def _read_senders(options: argparse.Namespace) -> dict[str, Callable[[Notification], None]]:
    senders: dict[str, Callable[[Notification], None]] = {
        f"--notify {number}": partial(run_command, command)
        for number, command in enumerate(_add_variable(options.notify, "notify"), 1)
    }
    return senders | {name: each.post for name, each in _read_urls(options, "webhook").items()}


def _add_variable(receivers: list[str], option: str) -> list[str]:
    """Returns `receivers` plus any alert receiver that the environment variable BARNABAS_WATCH_<OPTION> names.

    `barnabas init` configures a receiver through this variable. That receiver must keep getting alerts when the user
    names other receivers on the command line.
    """
    value = os.environ.get(f"BARNABAS_WATCH_{option.upper()}", "").strip()
    return [*receivers, value] if value and value not in receivers else receivers


def _read_urls(options: argparse.Namespace, option: str) -> dict[str, HttpReceiver]:
    """Returns the HTTP receivers of `--webhook` or `--ping`. Each key is the receiver's name in log messages, such as
    `--webhook 1`."""
    urls = list(getattr(options, option))
    for file in getattr(options, f"{option}_file"):
        try:
            urls += read_urls(file)
        except ClientError as error:
            usage_error(options, f"--{option}-file: {escape(str(error))}")
    receivers = {}
    for number, url in enumerate(_add_variable(urls, option), 1):
        name = f"--{option} {number}"
        try:
            receivers[name] = HttpReceiver(url.strip())
        except ValueError as error:
            usage_error(options, f"{name}: {error}")
    return receivers


def _warn(text: str) -> None:
    with suppress(OSError):
        sys.stderr.write(f"barnabas: {escape_lines(text)}\n")
        sys.stderr.flush()
