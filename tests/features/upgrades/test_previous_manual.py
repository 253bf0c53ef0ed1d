"""The parsers still accept the command lines and options in the manual of the previous release. Nothing is run."""

import argparse
import re
import shlex
from functools import cache
from itertools import takewhile

import pytest

from commands.client import COMMANDS
from commands.client.main import build_parser, parse_options
from commands.kafka.names import import_tool, is_kafka_tool
from commands.main import build_main_parser
from tests.support.releases import PREVIOUS_RELEASE, read_files

pytestmark = pytest.mark.extended

COMMAND = re.compile(r"(?<![\w/.-])(?<!-[uog] )barnabas (?=([a-z].*))")
"""Finds the program, and not the user or the folder of that name."""


@pytest.fixture(scope="module")
def manual():
    return read_files(PREVIOUS_RELEASE, "README.md", "docs/*.md").replace("\\\n", "")


@cache
def main_parser():
    return build_main_parser()[0]


client_parser = cache(build_parser)


def split_command(line):
    """Returns the words up to the first pipe, redirection or other operator of the shell."""
    lexer = shlex.shlex(re.sub(r" \d>", " >", line), posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    return list(takewhile(lambda word: not re.fullmatch("[|&;<>()]+", word), lexer))


def find_command_lines(manual):
    blocks = re.findall(r"^ *```(\w*)\n(.*?)^ *```", manual, re.M | re.S)
    text = "".join(block for language, block in blocks if language in ("", "sh", "console", "text", "yaml"))
    text = re.sub(r"`.*?`", "", re.sub(r"sh -c +'(.*)'", r"\1", text))
    text = text.replace('"$(barnabas random-uuid)"', "4L6g3nShT-eMCtK--X86sw").replace("$node", "2")
    return [split_command(line) for line in COMMAND.findall(text)]


def find_mentions(manual):
    """Returns the commands within sentences, and each command of the reference with each of its options."""
    mentions = [line.split() for line in re.findall(r"`(?:sudo )?barnabas ([a-z-][^`|]*)", manual)]
    for command, text in re.findall(r"^##+ barnabas ([a-z -]+)\n(.*?)(?=^#)", manual, re.M | re.S):
        for usage in re.findall(r"^\| `(-[^`]+)`", text, re.M):
            mentions += [[*command.split(), option] for option in re.findall(r"(?:^|, )(-[\w-]+)", usage)]
    return mentions


def is_accepted(words):
    if words[0] == "kafka-dump-log":  # It is an alias.
        words = ["dump-log", *words[1:]]
    try:
        if words[0] in COMMANDS:
            parse_options(client_parser(words[0]), words[1:])
        else:
            main_parser().parse_args(words)
    except SystemExit as error:
        return error.code == 0
    return True


def is_known(words):
    """Whether the command and the options exist. A mention may lack required arguments, or have placeholders."""
    if is_kafka_tool(words[0]):
        return import_tool(words[0]).OPTIONS.parse(words[1:]) is not None
    parser, rest = (client_parser(words[0]), words[1:]) if words[0] in COMMANDS else (main_parser(), words)
    for word in rest:
        actions = [each.choices for each in parser._actions if isinstance(each, argparse._SubParsersAction)]
        if re.match("--?[a-zA-Z]", word):
            if word.partition("=")[0] not in parser._option_string_actions:
                return False
        elif actions and word.islower():
            if word not in actions[0]:
                return False
            parser = actions[0][word]
    return True


def test_each_command_line_is_accepted(manual):
    lines = find_command_lines(manual)
    assert len(lines) > 300
    assert [shlex.join(words) for words in lines if not is_accepted(words)] == []


def test_each_mentioned_command_and_option_exists(manual):
    mentions = find_mentions(manual)
    assert len(mentions) > 500
    assert [" ".join(words) for words in mentions if not is_known(words)] == []


@pytest.mark.parametrize("line", ["topic lost", "topic list --lost", "serve --lost", "lost"])
def test_a_removed_command_or_option_would_be_noticed(line):
    assert not is_accepted(line.split())
    assert not is_known(line.split())
