"""Secrets are redacted in every place where users put them."""

from __future__ import annotations

import pytest

from admin.diagnosis.redaction import Redactor, is_secret

MARK = "m4rk3d"
KEY = f"-----BEGIN PRIVATE KEY-----\nMII{MARK}+/\n{MARK}==\n-----END PRIVATE KEY-----"


@pytest.mark.parametrize(
    "text",
    [
        f"ssl.keystore.password = {MARK} with blanks",
        f"ssl.key.password={MARK}",
        f'  "password": "{MARK}",',
        f"{{'sasl.password': '{MARK}'}}",
        f'PlainLoginModule required username="node" password="a\\"{MARK}" user_ann="{MARK}";',
        f"KAFKA_SSL_KEY_PASSWORD={MARK}",
        f"SCRAM-SHA-256=[name=ann,password={MARK}]",
        f"SCRAM-SHA-256=[salt={MARK},stored_key={MARK}]",
        f"kafka-configs --password {MARK} --alter",
        f"https://ann:{MARK}@example.com/registry",
        f"the console is at http://127.0.0.1:8080/?access_key={MARK}",
        f"authorization: Bearer {MARK}{MARK}",
        f"Authorization: Basic {MARK}{MARK}==",
        f"got eyJhbGciOiJub25l.{MARK}.{MARK} from the client",
        f"aws.secret.access.key={MARK}",
        KEY,
        KEY.replace("\n", "\\n"),
        f"it begins here: {KEY[:-40]}",
        KEY[30:],
        KEY.replace("PRIVATE", "ENCRYPTED PRIVATE"),
        KEY.replace("PRIVATE", "RSA PRIVATE"),
    ],
)
def test_no_secret_gets_through(text: str) -> None:
    redactor = Redactor()
    shown = redactor.text(f"before.\n{text}\nafter.")
    assert MARK not in shown
    assert shown.startswith("before.")
    assert shown.endswith(".")
    assert redactor.count


def test_other_lines_stay_as_they_are() -> None:
    lines = [
        "group orders: rebalance of generation 12 is due, with 3 members: member a-1 left",
        "metrics are served on http://127.0.0.1:9404/metrics",
        "-----BEGIN CERTIFICATE-----",
        "the key of a record is missing on a compacted topic",
        "",
    ]
    redactor = Redactor()
    assert redactor.text("\n".join(lines)).split("\n") == lines
    assert not redactor.count


def test_a_secret_of_a_file_is_found_wherever_it_stands() -> None:
    redactor = Redactor()
    jaas = f'org.example.Module required username="node" password="{MARK} one" user_ann="{MARK}-two";'
    redactor.learn({"sasl.jaas.config": jaas, "ssl.key.password": f"{MARK}-three", "node.id": "1234"})
    shown = redactor.text(f"ann said {MARK} one, then {MARK}-two; {MARK}-three did not open it; node 1234 stays")
    assert MARK not in shown
    assert "node 1234 stays" in shown


def test_settings_that_are_not_known_to_be_harmless_are_hidden() -> None:
    assert not is_secret("log.dirs")
    assert not is_secret("bootstrap.servers")
    assert is_secret("ssl.keystore.key")
    assert is_secret("listener.name.clients.plain.sasl.jaas.config")
    assert is_secret("some.plugin.thing")
    shown = Redactor().settings([("node.id", "1"), ("some.plugin.thing", MARK), ("log.dirs", None)])
    assert shown == {"node.id": "1", "some.plugin.thing": "[hidden]", "log.dirs": None}
