"""Reads the commands in a finding's remedy as a user would."""

import re
import shlex

ASKING = ("acl remove", "config set", "config unset", "group delete-offsets", "group seek", "group replay")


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


def read_printed(output):
    """Returns the lines to copy from `doctor --table`, by the sentence above them."""
    steps = re.findall(r"^ {9}(\S.*):((?:\n {13}.*)+)", output, re.MULTILINE)
    return {advice: [each.strip() for each in lines.strip().split("\n")] for advice, lines in steps}


def copy_printed(output, choice=""):
    """Returns a script with the commands below the first advice that contains `choice`. It confirms their questions."""
    commands = next((lines for advice, lines in read_printed(output).items() if choice in advice), None)
    assert commands, output
    return re.sub(r"cluster (decommission|unregister)|config (un)?set \w+", r"\g<0> --yes", "\n".join(commands))
