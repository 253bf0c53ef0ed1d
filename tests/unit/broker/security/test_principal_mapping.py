"""Rules that turn distinguished names into users. The cases are those of Apache Kafka's SslPrincipalMapperTest."""

from __future__ import annotations

import pytest

from broker.security.tls_state import MappingError, PrincipalMapper

RULES = ", ".join(
    [
        "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L",
        "RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L",
        "RULE:^cn=(.*?),ou=(.*?),dc=(.*?),dc=(.*?)$/$1@$2/U",
        "RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/U",
        "DEFAULT",
    ]
)


@pytest.mark.parametrize(
    ("name", "user"),
    [
        ("CN=Duke,OU=ServiceUsers,O=Org,C=US", "duke"),
        ("CN=Duke,OU=SME,O=mycp,L=Fulton,ST=MD,C=US", "duke@sme"),
        ("cn=duke,ou=sme,dc=mycp,dc=com", "DUKE@SME"),
        ("cN=duke,OU=JavaSoft,O=Sun Microsystems", "DUKE"),
        ("OU=JavaSoft,O=Sun Microsystems,C=US", "OU=JavaSoft,O=Sun Microsystems,C=US"),
    ],
)
def test_the_first_rule_that_fits_counts(name: str, user: str) -> None:
    assert PrincipalMapper(RULES).name_of(name) == user


@pytest.mark.parametrize(
    "rules",
    [
        "default",
        "DEFAUL",
        "DEFAULT/L",
        "DEFAULT/U",
        "RULE:CN=(.*?),OU=ServiceUsers.*/$1",
        "rule:^CN=(.*?),OU=ServiceUsers.*$/$1/",
        "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L/U",
        "RULE:^CN=(.*?),OU=ServiceUsers.*$/L",
        "RULE:^CN=(.*?),OU=ServiceUsers.*$/U",
        "RULE:^CN=(.*?),OU=ServiceUsers.*$/LU",
        "RULE:(/x/",
        "RULE:^CN=([a-z&&[^x]]+)$/$1/",
        "RULE:^CN=(.*)$/${who}/",
    ],
)
def test_an_invalid_rule_is_refused(rules: str) -> None:
    with pytest.raises(MappingError):
        PrincipalMapper(rules)


@pytest.mark.parametrize(
    ("rules", "name", "user"),
    [
        (r"RULE:^CN=((\\, *|\w)+)(,.*|$)/$1/,DEFAULT", r"CN=Tkac\, Adam,OU=ITZ,DC=geodis,DC=cz", r"Tkac\, Adam"),
        (",,RULE:^CN=(\\w+)$/$1$2-$10/,,,DEFAULT,,", "CN=me", "me$2-me0"),
        ("RULE:^CN=(?<who>\\w+)$/<${who}>/", "CN=me", "<me>"),
        (r"RULE:^CN=(\w+)$/\$1\/$0/", "CN=me", "$1/CN=me"),
        (r"RULE:^CN=(\p{Alnum}+),.*$/$1/L", "CN=Alice,OU=shop", "alice"),
        (r"RULE:^CN=(\w+)$/$1/,DEFAULT", "CN=jörg", "CN=jörg"),
    ],
)
def test_patterns_and_replacements_are_those_of_java(rules: str, name: str, user: str) -> None:
    assert PrincipalMapper(rules).name_of(name) == user


def test_a_name_that_no_rule_fits_has_no_user() -> None:
    with pytest.raises(MappingError, match="matches OU=x"):
        PrincipalMapper("RULE:^CN=(.*)$/$1/").name_of("OU=x")


@pytest.mark.parametrize(
    ("rules", "name", "user"),
    [
        ("RULE:CN=(.*?),OU=(.*?)/$1/", "CN=bob,OU=by", "bob"),
        ("RULE:.*/guest/", "CN=bob", "guest"),
        ("RULE:CN=(a|ab)/$1x/", "CN=ab", "abx"),
        ("RULE:CN=([a-z]*).*/$1/,DEFAULT", "CN=_service", ""),
    ],
)
def test_the_name_is_built_from_the_match_of_the_whole_subject(rules: str, name: str, user: str) -> None:
    assert PrincipalMapper(rules).name_of(name) == user
