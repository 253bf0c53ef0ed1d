"""The forms of JAAS that Kafka documents, and invalid ones."""

from __future__ import annotations

import pytest

from credentials.errors import CredentialsError
from credentials.jaas import (
    KERBEROS,
    OAUTHBEARER,
    PLAIN,
    SCRAM,
    LoginModule,
    parse_file,
    parse_property,
    text_of_file,
)


def test_a_jaas_property_is_parsed() -> None:
    text = f"""{PLAIN} required \\
        username="admin"   password="a\\"b;\\\\ {{=}}" // a comment
        /* another */ user_admin='x y' user_b$-b.c=word
    ;"""
    options = {"username": "admin", "password": 'a"b;\\ {=}', "user_admin": "x y", "user_b$-b.c": "word"}
    assert parse_property(text.replace("required \\\n", "REQUIRED\n")) == LoginModule(PLAIN, options)
    assert "admin" not in repr(parse_property(f'{SCRAM} required username="admin";'))


def test_escapes_are_those_of_java() -> None:
    module = parse_property(rf'{SCRAM} optional a="\t\101\7\q" b="";')
    assert module.options == {"a": "\tA\x07q", "b": ""}


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("", "no login modules"),
        (f"{PLAIN} required; {PLAIN} required;", "2 login modules"),
        (f"{PLAIN}", "control flag"),
        (f"{PLAIN} perhaps;", "required, requisite"),
        (f"{PLAIN} required", "semicolon"),
        (f"{PLAIN} required username;", "'='"),
        (f"{PLAIN} required username=;", "value of username"),
        (f"{PLAIN} required password=1secret;", "value of password does not begin with a letter"),
        (f'{PLAIN} required password="1secret;', "line 1"),
        (f"{PLAIN} required password=se(cret;", "line 1"),
        ('com.sun.security.auth.module.JndiLoginModule required user.provider.url="ldap://secret";', "JndiLoginModule"),
        ("org.example.MyLoginModule required;", "MyLoginModule is not served"),
    ],
)
def test_properties_that_are_refused(text: str, why: str) -> None:
    with pytest.raises(CredentialsError) as refusal:
        parse_property(text)
    assert why in str(refusal.value)
    assert "secret" not in str(refusal.value)


@pytest.mark.parametrize("word", ["\u00a1a", "a\u00a0b", "\u20ac.$-1", "\U0001f600\U0010ffff"])
def test_a_word_may_have_any_character_above_the_control_characters(word):
    assert parse_property(f"{PLAIN} required username={word};").options == {"username": word}
    with pytest.raises(CredentialsError):
        parse_property(f"{PLAIN} required username={word}\x9f;")


def test_a_jaas_file_is_parsed() -> None:
    text = f"""
    KafkaServer {{
        {PLAIN} required username="admin" password="a";
        {SCRAM} required username="admin" password="b";
    }};
    // The listener's own comes before the other.
    sasl_ssl.KafkaServer {{ {KERBEROS} required useKeyTab=true keyTab="/etc/kafka.keytab"; }};
    KafkaClient {{ {OAUTHBEARER} required; }};
    Client {{ org.apache.zookeeper.server.auth.DigestLoginModule required username="x"; }};
    """
    contexts = parse_file(text)
    assert list(contexts) == ["KafkaServer", "sasl_ssl.KafkaServer", "KafkaClient"]
    assert [module.name for module in contexts["KafkaServer"]] == [PLAIN, SCRAM]
    assert contexts["sasl_ssl.KafkaServer"][0].options == {"useKeyTab": "true", "keyTab": "/etc/kafka.keytab"}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "latin-1", "utf-16"])
def test_a_file_in_any_encoding(encoding: str) -> None:
    text = f'KafkaClient {{ {PLAIN} required username=j\u00f6rg password="p\u00e4ss"; }};'
    [module] = parse_file(text_of_file(text.encode(encoding)))["KafkaClient"]
    assert module.options == {"username": "j\u00f6rg", "password": "p\u00e4ss"}


@pytest.mark.parametrize(
    "text",
    [
        "KafkaServer",
        "KafkaServer {",
        "KafkaServer { };KafkaServer { };",
        "KafkaServer { }",
        "KafkaServer { org.example.MyLoginModule required; };",
    ],
)
def test_files_that_are_refused(text: str) -> None:
    with pytest.raises(CredentialsError):
        parse_file(text)


@pytest.mark.parametrize("text", ["# Production\nClient {};", "Client {}; # Production"])
def test_a_shell_comment_is_named(text):
    with pytest.raises(CredentialsError, match="begins with //"):
        parse_file(text, "Client")
