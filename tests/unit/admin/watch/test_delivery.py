"""The text of messages, and receivers that fail or hang."""

import json
import socket
import ssl
import threading
from datetime import UTC, datetime, timedelta
from functools import partial
from ipaddress import ip_address

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from admin.diagnosis.finding import Finding, Severity
from admin.diagnosis.kinds import GROUP_STUCK
from admin.watch.notification import Event, Notification
from admin.watch.outbox import QUEUED_MAX, Outbox
from admin.watch.receivers import DeliveryError, HttpReceiver, run_command
from tests.support.waiting import wait_until
from tests.support.watcher import SECRET, running_receiver

NAME = "<!channel> ``` @all\n~!date \x1b[2J $(date) é"
MESSAGE = Notification(Event.PROBLEM, [Finding(GROUP_STUCK, Severity.WARNING, NAME, "restart it", group=NAME)])


@pytest.fixture(autouse=True)
def without_proxy(monkeypatch):
    monkeypatch.setenv("no_proxy", "*")


@pytest.mark.parametrize("count", [1, 5000])
def test_names_stay_text_in_a_chat(count):
    sent = json.loads(MESSAGE._replace(findings=MESSAGE.findings * count).to_json())
    title, block, rest = sent["text"].split("```")
    assert (title, rest) == (f"{sent['title']}\n", "")
    assert "&lt;!channel&gt; ''' @all\\n~!date \\x1b[2J" in block
    assert len(sent["text"]) < 4000
    assert sent["findings"][0]["group"] == NAME


def test_commands_in_a_chat_can_be_pasted():
    finding = Finding(GROUP_STUCK, Severity.WARNING, "the group &lt; is stuck", "run: one && two")
    text = json.loads(MESSAGE._replace(findings=[finding]).to_json())["text"]
    assert "the group &amp;lt; is stuck" in text and "one && two" in text


def write_certificates(folder):
    """The CA has no key usage, like that of `openssl req -x509`."""
    ca_key, key = ec.generate_private_key(ec.SECP256R1()), ec.generate_private_key(ec.SECP256R1())
    now, pem = datetime.now(UTC), serialization.Encoding.PEM

    def issue(name, subject_key, extension):
        names = [x509.Name.from_rfc4514_string(f"CN={each}") for each in ("ca", name)]
        builder = x509.CertificateBuilder(*names, subject_key.public_key(), 1, now - timedelta(1), now + timedelta(1))
        return builder.add_extension(extension, critical=True).sign(ca_key, hashes.SHA256()).public_bytes(pem)

    (folder / "ca.pem").write_bytes(issue("ca", ca_key, x509.BasicConstraints(ca=True, path_length=None)))
    certificate = issue("chat", key, x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))]))
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    (folder / "chat.pem").write_bytes(certificate + private)


def test_a_self_made_ca_is_trusted_on_every_python(tmp_path, monkeypatch):
    def create_as_python_3_13(create=ssl.create_default_context):
        context = create()
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    for name in ("create_default_context", "_create_default_https_context"):
        monkeypatch.setattr(ssl, name, create_as_python_3_13)
    write_certificates(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "chat.pem")
    with running_receiver(tls=context) as receiver:
        with pytest.raises(DeliveryError, match="certificate verify failed"):
            HttpReceiver(receiver.url).ping()
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
        HttpReceiver(receiver.url).ping()
        with pytest.raises(DeliveryError, match="mismatch"):
            HttpReceiver(receiver.url.replace("127.0.0.1", "localhost")).ping()
    assert receiver.pings == 1


def test_a_command_gets_names_as_text(tmp_path):
    run_command(f"cat > '{tmp_path}/message'", MESSAGE)
    assert "@all\\n~!date \\x1b[2J $(date) é\n    restart it\n" in (tmp_path / "message").read_text()


def test_a_hanging_receiver_times_out():
    with pytest.raises(DeliveryError, match="has not ended"):
        run_command("sleep 600 | cat", MESSAGE, 0.05)
    with socket.create_server(("127.0.0.1", 0)) as silent, pytest.raises(DeliveryError, match="Timeout"):
        HttpReceiver(f"http://127.0.0.1:{silent.getsockname()[1]}/", 0.05).post(MESSAGE)


def test_errors_and_redirects_are_retried_in_order():
    warnings = []
    with running_receiver() as receiver:
        receiver.failures = [500, 302, 429]
        outbox = Outbox("hook", warnings.append, lambda _: None)
        webhook = HttpReceiver(receiver.url.replace("//", "//me:p%40ss@"))
        for each in (MESSAGE, Notification(Event.ALL_CLEAR)):
            outbox.send(partial(webhook.post, each))
        wait_until(lambda: len(receiver.messages) == 2)
    assert [each["event"] for each in receiver.messages] == ["problem", "all-clear"]
    assert (len(warnings), receiver.pings, receiver.authorization) == (3, 0, "Basic bWU6cEBzcw==")
    assert SECRET not in str(warnings)


def test_a_rejected_message_gives_way_to_the_next():
    delivered = []
    outbox = Outbox("command", lambda _: None, lambda _: None)
    outbox.send(partial(run_command, "exit 1", MESSAGE))
    outbox.send(partial(delivered.append, 2))
    assert wait_until(lambda: delivered) == [2]


def test_a_hanging_receiver_gets_the_newest_messages_and_no_late_ping():
    delivered = []
    released = threading.Event()
    entered = threading.Event()
    outbox = Outbox("hook", lambda _: None)
    outbox.send(lambda: (entered.set(), released.wait()))
    entered.wait()
    for number in range(2 * QUEUED_MAX):
        outbox.send(partial(delivered.append, number))
    outbox.try_now(partial(delivered.append, "ping"))
    released.set()
    wait_until(lambda: len(delivered) == QUEUED_MAX)
    assert delivered == list(range(QUEUED_MAX, 2 * QUEUED_MAX))
