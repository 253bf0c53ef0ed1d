"""User names from Kerberos principals, with the examples of Kafka's documentation."""

from __future__ import annotations

import pytest

from broker.security.gssapi_server import KerberosNames, NoMatchingRuleError
from credentials.errors import CredentialsError


@pytest.mark.parametrize(
    ("rules", "principal", "name"),
    [
        (["DEFAULT"], "alice@HERE", "alice"),
        (["DEFAULT"], "kafka/host.example@HERE", "kafka"),
        (["RULE:[1:$1@$0](.*@OTHER)s/@.*//", "DEFAULT"], "alice@OTHER", "alice"),
        (["RULE:[1:$1@$0](.*@OTHER)s/@.*//", "DEFAULT"], "bob@HERE", "bob"),
        (["RULE:[1:$1](App\\..*)s/App\\.(.*)/$1/g/L"], "App.Service-Name@OTHER", "service-name"),
        (["RULE:[2:$1](App\\..*)s/App\\.(.*)/$1/g/U", "DEFAULT"], "App.x/h@OTHER", "X"),
        (["RULE:[2:$1.$2]"], "kafka/host@OTHER", "kafka.host"),
        (["RULE:[1:$1]s/a/b/"], "aa@OTHER", "ba"),
        (["RULE:[1:$1]s/a/b/g"], "aa@OTHER", "bb"),
        ([r"RULE:[1:$1](\p{Lower}+\d)s/\p{Digit}//"], "app1@OTHER", "app"),
        ([r"RULE:[1:$1](\w+)s/.+/admin/", "DEFAULT"], "jörg@HERE", "jörg"),
    ],
)
def test_rules_map_principals_to_names(rules: list[str], principal: str, name: str) -> None:
    assert KerberosNames(rules, "HERE").name_of(principal) == name


@pytest.mark.parametrize(
    ("rules", "principal"),
    [
        (["DEFAULT"], "alice@OTHER"),
        (["DEFAULT"], "alice"),
        (["RULE:[2:$1]"], "alice@HERE"),
        (["RULE:[1:$1@$0]"], "alice@HERE"),
        (["RULE:[1:$1]s/.*//"], "alice@HERE"),
    ],
)
def test_principals_without_a_name(rules: list[str], principal: str) -> None:
    with pytest.raises(NoMatchingRuleError):
        KerberosNames(rules, "HERE").name_of(principal)


def test_texts_that_are_no_rules() -> None:
    for rule in ("", "default", "RULE:[3:$1]", "RULE:[1:$1](()", "DEFAULT ", "RULE:[1:$1]([a-z&&[^x]])"):
        with pytest.raises(CredentialsError):
            KerberosNames([rule], "HERE")
