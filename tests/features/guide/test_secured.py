"""The manual's programs and profiles on a node of `barnabas init`, with the files that `barnabas client` writes."""

import json
import shutil

import pytest

from tests.features.guide.programs import LIBRARIES, RECEIVED, install, quoted_errors
from tests.features.guide.shell import Shell
from tests.features.setup.nodes import kill_services
from tests.support.certificate_files import CertificateFolder
from tests.support.manual import blocks
from tests.support.ports import free_range
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    """The administrator's terminal. The users `other` and `guest` are other applications."""
    folder = tmp_path_factory.mktemp("secured")
    shell = Shell(folder, {}, BARNABAS_DIR=str(folder / "node"))
    try:
        shell.run(f"barnabas init 127.0.0.1 --dir node --port {free_range(6)[0]}")
        shell.run(blocks("develop/clients", "With a password", "sh")[0])
        shell.run("barnabas client other; barnabas client guest")
        yield shell
    finally:
        kill_services(folder)


@pytest.fixture
def shell(host, tmp_path):
    for user in ("shop", "other", "guest"):
        shutil.copytree(host.folder / user, tmp_path / user)
    return Shell(tmp_path, {}, BARNABAS_DIR=host.environment["BARNABAS_DIR"])


def with_changed_settings(shell, line, old, new):
    """Returns the command line for a copy of the folder `shop`, in which a text is replaced."""
    (shell.folder / "changed").mkdir(exist_ok=True)
    for file in (shell.folder / "shop").iterdir():
        text = file.read_text().replace(old, new).replace(json.dumps(old)[1:-1], json.dumps(new)[1:-1])
        (shell.folder / "changed" / file.name).write_text(text)
    return line.replace("shop/", "changed/")


@pytest.mark.parametrize("title", LIBRARIES)
def test_a_client_uses_its_own_topics_and_groups_and_no_others(shell, title):
    prefix = f"shop.{title.split()[0]}."
    shell.replacements = {"shop.": prefix}
    shell.run("barnabas topic create shop.orders; barnabas acl allow User:guest read,write topic shop.orders")
    _, line = install(shell, title)
    shell.expect(line, RECEIVED)
    errors = quoted_errors("A client is not authorized", title)
    for user, resource in (("other", "topic"), ("guest", "group")):
        shell.expect(line.replace("shop/", f"{user}/"), *(each for each in errors if resource in each.lower()))


@pytest.mark.long
@pytest.mark.parametrize("title", LIBRARIES[:-1])  # Spring has the errors of Java.
def test_wrong_settings_give_the_errors_that_the_manual_quotes(shell, title):
    _, line = install(shell, title)
    settings = json.loads((shell.folder / "shop/go.json").read_text())
    other_ca = CertificateFolder(shell.folder / "ca").file.read_text()
    for symptom, old, new in (
        ("The login fails", settings["password"], "wrong"),
        ("The connection is closed, or TLS fails", settings["ca"].strip(), other_ca.strip()),
        ("A client cannot connect", settings["brokers"][0], f"127.0.0.1:{free_range(1)[0]}"),
    ):
        shell.expect(with_changed_settings(shell, line, old, new), *quoted_errors(symptom, title))


@pytest.mark.parametrize(
    ("title", "topic", "last"),
    [
        ("A transaction", "shop.invoices", "invoice for two"),
        pytest.param("Kafka Streams", "shop.counts", "2", marks=pytest.mark.long),
    ],
)
def test_an_exactly_once_application(shell, title, topic, last):
    shell.replacements = {"shop.orders": f"{topic}.input"}
    _, line = install(shell, title)
    shell.run(f"barnabas topic create shop.orders {topic}; barnabas produce shop.orders -k alice one two")
    read = rf"barnabas consume {topic} -e -X isolation.level=read_committed -f '%v\n'"
    with shell.running(line):
        wait_until(lambda: shell.run(read).stdout.splitlines()[-1:] == [last], "the committed result", 180)


def test_kcat(shell):
    assert 'topic "shop.orders"' in shell.run(install(shell, "kcat")[1]).stdout


def test_commands_and_applications_find_the_registry(shell):
    shell.run("""barnabas topic create shop.typed; echo '"int"' > int.avsc""")
    shell.run("barnabas produce shop.typed 12 --schema int.avsc")
    assert shell.run("barnabas consume shop.typed -e --decode -f %v").stdout == "12"
    assert "shop.typed-value" in shell.run(install(shell, "The schema registry")[1]).stdout
    url = json.loads((shell.folder / "shop/schema-registry.json").read_text())["url"]
    assert "shop.typed-value" in shell.run(f"barnabas schema list --schema-registry {url}").stdout
    # Under another URL, the same registry gets no password.
    refused = shell.run(f"barnabas schema list --schema-registry {url}/contexts/.", code=1)
    assert "basic.auth.user.info" in refused.stderr


def test_profiles(shell):
    shell.environment |= {"BARNABAS_PROFILE": "", "BARNABAS_DIR": ""}
    done = shell.run(blocks("develop/commands", "Choosing the cluster", "sh")[0])
    assert '"topic": "shop.orders"' in done.stdout
    assert json.loads((shell.folder / "shop/go.json").read_text())["password"] not in done.stdout + done.stderr
    shell.run("barnabas profile create app --command-config shop/java.properties")
    assert "[profile app] Delete" in shell.run("barnabas topic delete shop.orders", code=1).stderr
    shell.run("barnabas profile set default.api.timeout.ms=100 -b 127.0.0.1:1")
    assert "The command used profile app" in shell.run("barnabas topic list", code=1).stderr


def test_kafkas_tools_use_the_administrators_file(shell):
    shell.run("barnabas kafka-topics --create --topic tools --config retention.ms=3600000")
    shell.run("echo one | barnabas kafka-console-producer --topic tools")
    read = "barnabas kafka-console-consumer --topic tools --partition 0 --offset 0 --max-messages 1"
    assert shell.run(read).stdout == "one\n"
    shell.run("barnabas kafka-cluster cluster-id; barnabas kafka-metadata-quorum describe --status")
