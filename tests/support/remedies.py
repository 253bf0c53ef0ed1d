"""Reads the commands in a finding's remedy as a user would."""

import re
import shlex

ASKING = ("acl remove", "group delete-offsets", "group seek", "group replay")


def read_commands(remedy, choice=""):
    """Returns the arguments of each command on the line that begins with `choice`, or else on the last line."""
    lines = remedy.splitlines()
    line = next((each for each in lines if choice and each.startswith(choice)), lines[-1])
    commands = [shlex.split(each)[1:] for each in re.split(" && |; ", line[line.index("barnabas ") :])]
    return [[*words, "-y"] if " ".join(words[:2]) in ASKING else words for words in commands]
