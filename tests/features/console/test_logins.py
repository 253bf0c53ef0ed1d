"""Console users log in to a real node."""

from __future__ import annotations

import base64
import json
import time
from collections.abc import Iterator
from typing import NamedTuple

import pytest

from admin.connections import list_connections
from client.acls import Entry, Pattern, create_acls
from client.addresses import Address, parse_addresses
from client.client import Client
from client.errors import ClientError, LoginRefusedError, UnreachableError
from client.settings import Settings
from client.topics import NewTopic, create_topic, topic_names
from client.users import NewPassword, alter_passwords
from gateway.http import logins as module
from gateway.http.logins import RECHECK_S, AuthenticatedUser, Credentials, Logins, Password, Token
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.sasl.scram import MECHANISMS
from tests.features.console.conftest import Served
from tests.features.console.secured import PLAIN_PASSWORD, PLAIN_USER, WITHOUT_CREDENTIALS
from tests.support.ports import free_ports
from tests.support.waiting import wait_until


class Secured(NamedTuple):
    admin: Client
    addresses: list[Address]

    def set_password(self, user: str, password: str, mechanism: str = "SCRAM-SHA-256") -> None:
        alter_passwords(self.admin, user, {MECHANISMS[mechanism]: NewPassword(password, 4096)})
        wait_until(lambda: _is_accepted(Logins(self.addresses, WITHOUT_CREDENTIALS), Password(user, password)))


@pytest.fixture(scope="module")
def node(served: Served) -> Iterator[Secured]:
    with served.connect() as admin:
        yield Secured(admin, parse_addresses(served.for_users))


def _is_accepted(logins: Logins, credentials: Credentials) -> bool:
    try:
        logins.authenticate(credentials)
    except LoginRefusedError:
        return False
    return True


def _token(subject: str, seconds: int = 600) -> Token:
    parts = ({"alg": "none"}, {"sub": subject, "iat": int(time.time()) - 700, "exp": int(time.time()) + seconds})
    return Token(
        "".join(base64.urlsafe_b64encode(json.dumps(each).encode()).decode().strip("=") + "." for each in parts)
    )


def _topics_of(user: AuthenticatedUser) -> list[str]:
    with user.clients.lend() as client:
        return list(topic_names(client))


def test_each_kind_of_user_gets_in_and_has_only_its_own_permissions(node: Secured) -> None:
    node.set_password("anna", "ü,=1")
    node.set_password("bert", "2", "SCRAM-SHA-512")
    logins = Logins(node.addresses, WITHOUT_CREDENTIALS)
    users: dict[str, Credentials] = {
        "anna": Password("anna", "ü,=1"),
        "bert": Password("bert", "2"),
        PLAIN_USER: Password(PLAIN_USER, PLAIN_PASSWORD),
        "carl": _token("carl"),
    }
    for name, credentials in users.items():
        create_topic(node.admin, NewTopic(name, 1))
        entry = Entry(f"User:{name}", "*", Operation.READ, Permission.ALLOW)
        create_acls(node.admin, Pattern(ResourceType.TOPIC, name, PatternType.LITERAL), [entry])
        user = logins.authenticate(credentials)
        assert user.name == name
        assert wait_until(lambda: _topics_of(user)) == [name]  # noqa: B023
    logins.close()


def test_wrong_credentials_are_refused_also_after_the_right_ones(node: Secured) -> None:
    logins = Logins(node.addresses, WITHOUT_CREDENTIALS)
    logins.authenticate(Password(PLAIN_USER, PLAIN_PASSWORD))
    wrongs: tuple[Credentials, ...] = (
        *(Password(PLAIN_USER, each) for each in ("", "x", f"{PLAIN_PASSWORD}\0", "\udcff", "x" * 100_000)),
        *(Password("", "x"), Password("nobody", PLAIN_PASSWORD), Password(f"\0{PLAIN_USER}", PLAIN_PASSWORD)),
        *(Token(""), Token("a\x01b=c"), Token("nonsense"), _token("carl", -600)),
    )
    for wrong in wrongs:
        assert not _is_accepted(logins, wrong)
    assert "secret" not in f"{Password('a', 'secret')} {Token('secret')}"


def test_a_changed_password_ends_a_login(node: Secured) -> None:
    now_s = 0.0
    logins = Logins(node.addresses, WITHOUT_CREDENTIALS, lambda: now_s)
    node.set_password("dora", "old")
    first = logins.authenticate(Password("dora", "old"))
    now_s = RECHECK_S
    assert logins.authenticate(Password("dora", "old")) is first
    node.set_password("dora", "new")
    assert logins.authenticate(Password("dora", "old")) is first
    now_s = 2 * RECHECK_S
    assert not _is_accepted(logins, Password("dora", "old"))


@pytest.mark.parametrize("served", ["barnabas"], indirect=True)  # Apache Kafka cannot list its connections.
def test_an_unused_login_closes_its_connections(node: Secured, monkeypatch: pytest.MonkeyPatch) -> None:
    def is_connected() -> bool:
        return any(each.user == "erin" for each in list_connections(node.admin).connections)

    monkeypatch.setattr(module, "RECHECK_S", 0.05)
    now_s = 0.0
    node.set_password("erin", "secret")
    user = Logins(node.addresses, WITHOUT_CREDENTIALS, lambda: now_s).authenticate(Password("erin", "secret"))
    with user.clients.lend() as borrowed:
        borrowed.view()
    assert is_connected()
    now_s = module.GOOD_S
    wait_until(lambda: not is_connected())


def test_the_least_recent_login_is_evicted(node: Secured, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "USERS_MAX", 2)
    logins = Logins(node.addresses, WITHOUT_CREDENTIALS)
    one, two, three = map(_token, "123")
    first, second = logins.authenticate(one), logins.authenticate(two)
    logins.authenticate(one)
    logins.authenticate(three)
    assert logins.authenticate(one) is first and logins.authenticate(two) is not second


def test_a_cluster_that_cannot_check_a_login_lets_nobody_in(node: Secured) -> None:
    anybody = Password("anybody", "anything")
    open_listener = [next(iter(node.admin.view().nodes.values())).address]
    with pytest.raises(ClientError, match="takes no logins"):
        Logins(open_listener, Settings()).authenticate(anybody)
    with pytest.raises(LoginRefusedError, match="takes no password"):
        Logins(open_listener, WITHOUT_CREDENTIALS).authenticate(anybody)
    with pytest.raises(UnreachableError):
        Logins(parse_addresses(f"127.0.0.1:{free_ports(1)[0]}"), WITHOUT_CREDENTIALS).authenticate(anybody)
