"""Where a command connects, and which credentials it takes there."""

import json
import shlex
import socket
from pathlib import Path

import pytest

from client.addresses import Address
from client.errors import ClientError
from client.schemas.access import access_of
from commands.arguments import target_of
from commands.client.main import build_parser, main
from commands.connecting import profiles, target
from commands.connecting.connection import read_properties
from commands.connecting.target import Target, resolve_target, with_default_port
from commands.kafka.default_cluster import with_default_cluster
from commands.setup.client_files import plan_client_files
from commands.setup.client_settings import ClusterAccess
from commands.setup.plan import Plan
from config.variables import read_environment

LOGIN = {"schema.registry.url": "https://saved:8081", "basic.auth.user.info": "me:hunter2"}


@pytest.fixture(autouse=True)
def admin_file(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.delenv(target.PROFILE)
    monkeypatch.setattr(target, "SYSTEM_DIRECTORY", tmp_path)
    monkeypatch.setattr("commands.client.main.prepare", lambda: None)
    monkeypatch.chdir(tmp_path)
    for name in ("one", "two"):
        profiles.write_profile(name, {"bootstrap.servers": f"{name}:9092", **LOGIN})
    return tmp_path / target.ADMIN_FILE


def test_each_source_overrides_the_previous_one(admin_file, monkeypatch):
    admin_file.write_text("bootstrap.servers=system:1\n")
    assert resolve_target() == Target()
    admin_file.write_text("# Written by barnabas init\nbootstrap.servers=system:1\n")
    assert resolve_target().bootstrap() == "system:1"
    monkeypatch.setenv(target.DIRECTORY, "folder")
    with pytest.raises(ClientError, match=r"BARNABAS_DIR is set, but folder/admin\.properties cannot be read"):
        resolve_target()
    assert resolve_target("option:1") == Target("option:1")
    Path("folder").mkdir()
    Path("folder/admin.properties").write_text("bootstrap.servers=folder:1\n")
    assert resolve_target().bootstrap() == "folder:1"
    profiles.set_current_profile("one")
    assert resolve_target().bootstrap() == "one:9092"
    monkeypatch.setenv(target.PROFILE, "two")
    assert resolve_target().bootstrap() == "two:9092"
    monkeypatch.setenv(target.BOOTSTRAP, "variable")
    assert resolve_target().bootstrap() == "variable:9092"
    assert resolve_target(profile="one").bootstrap() == "one:9092"
    assert resolve_target("option:1").bootstrap() == "option:1"


def test_services_and_tests_use_no_saved_connection(admin_file, monkeypatch):
    admin_file.write_text("# Written by barnabas init\nbootstrap.servers=system:1\n")
    profiles.set_current_profile("one")
    for name in ("registry", "rest"):
        assert target_of(build_parser(name).parse_args([])) == Target()
    monkeypatch.setenv(target.PROFILE, "none")
    assert resolve_target() == Target()
    assert read_environment({target.PROFILE: "one", target.DIRECTORY: "folder"}) == ({}, {}, [])


def test_saved_credentials_go_only_to_their_own_addresses():
    profiles.set_current_profile("one")
    assert resolve_target("ONE").saved_as == "profile one"
    for other in ("other", "one:9093", "one,other"):
        assert resolve_target(other).config is None
        with pytest.raises(ClientError, match="Profile one is for one:9092"):
            resolve_target(other, profile="one")
    saved = resolve_target()
    assert access_of(saved.registry_properties("https://saved:8081/")).authorization
    for other in ("http://saved:8081", "https://saved:8081,https://other", "http://localhost:8081"):
        assert not access_of(saved.registry_properties(other)).authorization


def test_an_unreadable_administrators_file_is_explained(monkeypatch, capsys):
    def deny(*_, **__):
        raise PermissionError

    monkeypatch.setattr(target, "DEFAULT_BOOTSTRAP", "127.0.0.1:1")
    with monkeypatch.context() as patch:
        patch.setattr(Path, "read_bytes", deny)  # Modes do not stop root.
        unreadable = resolve_target()
    monkeypatch.setattr(target, "_system_file", lambda: unreadable)
    assert main(["consume", "orders", "-X", "default.api.timeout.ms=100"]) == 1
    assert "use sudo" in capsys.readouterr().err
    assert main(["schema", "list", "--schema-registry", "http://127.0.0.1:1"]) == 1
    assert "use sudo or join the group `barnabas`" in capsys.readouterr().err


def test_a_missing_current_profile_is_an_error_that_can_be_repaired(capsys):
    profiles.set_current_profile("gone")
    assert main(["topic", "list"]) == 1
    assert "There is no profile gone" in capsys.readouterr().err
    assert main(["profile", "use", "none"]) == 0
    assert resolve_target() == Target()


def test_a_profile_is_private_and_works_from_any_folder(tmp_path, capsys):
    Path("app").mkdir()
    Path("app/ca.pem").touch()
    Path("app/client").write_text("ssl.truststore.location=ca.pem\nsasl.jaas.config=hunter2\nnew.key=hunter2\n")
    odd = "hunter2 \\ü\n=#"
    line = "profile create app -b h --command-config app/client --schema-registry http://me:hunter2@h:1"
    assert main([*line.split(), "--set", f"ssl.key.password={odd}"]) == 0
    properties = resolve_target().properties()
    assert properties["ssl.truststore.location"] == str(tmp_path / "app/ca.pem")
    assert properties["ssl.key.password"] == odd
    assert profiles.profile_path("app").stat().st_mode & 0o777 == 0o600
    assert main(["profile", "list"]) == main(["profile", "show"]) == 0
    out, errors = capsys.readouterr()
    assert json.loads(out.splitlines()[0])["brokers"] == "h:9092"
    assert "hunter2" not in out + errors


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("create one -b h", "exists"),
        ("create ../x -b h", "cannot name a profile"),
        ("create none -b h", "cannot name a profile"),
        ("create new", "needs the addresses"),
        ("create new -b h:x", "HOST:PORT"),
        ("create new -b h --set ssl.truststore.location=missing", "no file missing"),
        ("use onee", "did you mean one"),
        ("delete one", "--yes"),
        ("show", "No profile is in use"),
    ],
)
def test_mistakes_change_nothing(line, error, capsys):
    assert main(["profile", *shlex.split(line)]) == 1
    assert error in capsys.readouterr().err
    assert (profiles.profile_names(), profiles.current_profile()) == (["one", "two"], None)


def test_the_default_port():
    assert with_default_port("a, b:1,[::1],10.0.0.1,9092") == "a:9092,b:1,[::1]:9092,10.0.0.1:9092,9092"


@pytest.mark.parametrize(
    "line",
    [
        "kafka-topics --list --bootstrap-server=one:9092",
        "kafka-topics --list -zookeeper z:1",
        "kafka-console-producer --broker-list h:1",
        "kafka-producer-perf-test --producer-props bootstrap.servers=h:1",
        "kafka-producer-perf-test --producer.config file",
        "kafka-cluster cluster-id -bh:1",
        "kafka-metadata-quorum --bootstrap-controller h:1 describe",
        "kafka-storage random-uuid",
    ],
)
def test_working_lines_of_kafkas_tools_stay_unchanged(line):
    profiles.set_current_profile("one")
    name, *words = line.split()
    assert with_default_cluster(name, words) == (words, Target())


def test_a_profile_takes_units_and_refuses_an_invalid_time():
    assert main(["profile", "create", "app", "-b", "h", "--set", "default.api.timeout.ms=5s"]) == 0
    assert main(["profile", "set", "default.api.timeout.ms=soon"]) == 1
    assert resolve_target().properties()["default.api.timeout.ms"] == "5000"
    assert main(["profile", "set", "linger.ms=5months"]) == 1
    assert main(["profile", "set", "max.request.size=5MB"]) == 0
    assert resolve_target().properties()["max.request.size"] == "5000000"


def test_a_command_without_the_dir_option_names_the_variable(capsys):
    with pytest.raises(SystemExit):
        main(["doctor", "--dir", "node1"])
    assert "export BARNABAS_DIR" in capsys.readouterr().err


@pytest.fixture
def client_folder(tmp_path, monkeypatch):
    plan = Plan()
    access = ClusterAccess(
        "id", "-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n", [Address("a.invalid", 1)], []
    )
    plan_client_files(plan, tmp_path / "shop", access, "shop", "hunter2")
    plan.execute(is_dry_run=False)
    for name in ("connect", "connect_ex"):
        monkeypatch.setattr(socket.socket, name, lambda *_: pytest.fail("the command connects"))


@pytest.mark.usefixtures("client_folder")
@pytest.mark.parametrize("name", ["kafka.env", "spring.properties", "login.properties", "ca.pem"])
def test_a_generated_file_of_another_format_is_refused(name, capsys):
    for line in ("topic list", "topic list -b a.invalid", "consume a", "schema list", "doctor", "profile create a"):
        assert main([*line.split(), "--command-config", f"shop/{name}"]) != 0, line
        output = "".join(capsys.readouterr())
        assert f"shop/{name} has " in output and "use shop/java.properties" in output and "hunter2" not in output
    Path("shop", name).rename("renamed")
    with pytest.raises(ClientError, match=r"use java\.properties from the folder"):
        resolve_target(config="renamed").properties()


@pytest.mark.usefixtures("client_folder")
def test_other_files_are_accepted():
    extended = Path("shop/spring.properties").read_text() + Path("shop/java.properties").read_text()
    for text in ("", "client.id=a", "spring.application.name=a", "username=a\npassword=b", extended):
        Path("own").write_text(text)
        assert resolve_target("a.invalid", "own").properties() == read_properties("own")
    assert resolve_target(config="shop/connect.properties").bootstrap() == "a.invalid:1"
