"""Files with secrets read as people type them, or the message names the cause."""

import pytest
from msgspec.structs import replace

from client.errors import ClientError
from commands.connecting.connection import read_properties
from commands.secret_files import read_password, read_urls
from commands.setup.cluster_key import create_key, read_key
from commands.setup.environment_file import find_misread_lines, read_credentials, read_variables


@pytest.fixture(params=["utf-8", "utf-16"])
def save(request, tmp_path):
    def write(text):
        (tmp_path / "file").write_text(text, request.param)
        return tmp_path / "file"

    return write


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("A_KEY=a/b+= # the backup's key", "a/b+="),
        ("A_KEY=a#b;c", "a#b;c"),
        ("A_KEY=#a", "#a"),
        ('export A_KEY="a # b"\t# "old"\r\n', "a # b"),
        ('A_KEY="a\\"b"', 'a"b'),
        ("A_KEY='$HOME'", "$HOME"),
        ("A_KEY=\u201ca\u201d\u200b\xa0", "a"),
        ("[default]\na_key = a\n", "a"),
        ('A_KEY={"type": "account"}', '{"type": "account"}'),
    ],
)
def test_credentials(save, text, value):
    assert read_credentials(save(text)) == {"A_KEY": value}


@pytest.mark.parametrize(
    ("read", "text", "message"),
    [
        (read_credentials, 'A_KEY="hunter2', "line 1 .* quote is not closed"),
        (read_credentials, "A_KEY= # hunter2", "has no value"),
        (read_credentials, "A_KEY=hunter2,", "ends with ,"),
        (read_credentials, "A_KEY=${hunter2}", "not expanded"),
        (read_credentials, "A_KEY=a\n\nA_KEY=hunter2", "line 3 .* another value"),
        (read_credentials, "A_KEY: hunter2", "NAME=VALUE"),
        (read_urls, "\n# hunter2\n", "has no URL"),
        (read_urls, "hunter2\nhttp://localhost/a", "line 1 .* one URL"),
        (read_password, "{\\rtf1 hunter2}", "rich text"),
    ],
)
def test_errors_name_the_cause_but_no_secret(save, read, text, message):
    with pytest.raises(ClientError, match=message) as raised:
        read(save(text))
    assert "hunter2" not in str(raised.value)


def test_urls(save):
    text = '# Alerts\r\n"http://localhost/a"\r\n\r\n http://localhost/b#c # on call'
    assert read_urls(save(text)) == ["http://localhost/a", "http://localhost/b#c"]


@pytest.mark.parametrize(
    ("text", "warning"),
    [("a#b c\r\n\r\n", ""), ("a ", "spaces"), ('"a"', "quotes"), ("a # mine", "comment"), ("\na", "only the first")],
)
def test_a_password_is_never_changed(save, capsys, text, warning):
    assert read_password(save(text)) == text.splitlines()[0]
    errors = capsys.readouterr().err
    assert warning in errors and bool(errors) == bool(warning)


def test_a_comment_that_systemd_would_pass_on_is_named(save):
    (warning,) = find_misread_lines(save('# A=1 # a\nB="a # b"\nC=a#b\nD=a # mine\n'), is_for_systemd=False)
    assert warning.startswith("line 4 ")


def test_a_key_from_a_note(save):
    key = replace(create_key("cluster"), brokers=("localhost:9094",))
    assert read_key(save(f"Production\n```json\n{key.encode().decode()}```\n# saved in May\n")) == key


@pytest.mark.parametrize(("value", "warnings"), [('"a"', 1), ("a # mine", 1), ('a#"b"', 0)])
def test_properties_are_read_as_java_does_with_one_warning(save, capsys, value, warnings):
    file = str(save(f"ssl.key.password={value}"))
    assert read_properties(file) == read_properties(file) == {"ssl.key.password": value}
    assert capsys.readouterr().err.count("are part of ssl.key.password") == warnings


def test_lines_that_systemd_reads_differently_are_named(save):
    file = save("export A='hush'\nB=hu\\sh\nC='hu\\sh'\nexport = 1\nexported=2\n")
    exported, escaped = find_misread_lines(file, is_for_systemd=True)
    assert exported.startswith("line 1 ") and "`export`" in exported and "hush" not in exported
    assert escaped.startswith("line 2 ") and "backslash" in escaped
    assert find_misread_lines(file, is_for_systemd=False) == []
    assert read_variables(file).keys() - read_variables(file, is_for_systemd=True).keys() == {"A"}
