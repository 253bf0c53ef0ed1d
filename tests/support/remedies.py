"""Reads the commands in a finding's remedy as a user would."""

import re
import shlex

ASKING = ("acl remove", "group delete-offsets", "group seek", "group replay")


def list_commands(remedy, choice=""):
    """Returns the lines to copy below the advice that begins with `choice`, or else below the last that has any."""
    steps = re.findall(r"^(\S.*):((?:\n  .*)+)", remedy, re.MULTILINE)
    _, lines = next((each for each in steps if choice and each[0].startswith(choice)), steps[-1])
    return [each.strip() for each in lines.strip().split("\n")]


def read_commands(remedy, choice=""):
    """Returns the arguments of each `barnabas` command of `list_commands`."""
    lines = (each.removeprefix("sudo ") for line in list_commands(remedy, choice) for each in line.split(" && "))
    commands = [shlex.split(each)[1:] for each in lines if each.startswith("barnabas ")]
    assert commands, remedy
    return [[*words, "-y"] if " ".join(words[:2]) in ASKING else words for words in commands]
