"""Every `barnabas` command in a finding parses.

Snapshots show the commands as they are printed. The source adds the branches that no snapshot reaches.
"""

import ast
import io
import re
import shlex
from contextlib import redirect_stderr
from functools import cache

import pytest

from admin.diagnosis.findings import findings
from admin.diagnosis.snapshot import OpenTransaction
from client.advice import advising_for
from commands.client.main import COMMANDS, build_parser, parse_options
from commands.main import build_main_parser
from config.single_node import CLUSTER_ID_KEY
from protocol.acls import Operation, PatternType, ResourceType
from protocol.extensions.group_backlog import Backlog, BacklogKind
from protocol.extensions.refusals import DenyAcl, Refusal, RefusalKey, RefusalKind
from protocol.extensions.safeguards import Blockage, Reason, Safeguard
from tests.support.cluster_snapshots import from_json
from tests.support.launcher import ROOT
from tests.unit.admin.diagnosis.healthy import healthy

COMMAND = re.compile(r"""(?<![\w/-])barnabas ((?:'[^']*'|"[^"]*"|[^`\n])+?)(?=`|\n|$|[.,;](?: |$|\n)| && |\))""")
NUMBERS = {"BROKER", "ID", "NODE"}
"""The reader replaces these placeholders."""
CHECKS = [*(ROOT / "admin/diagnosis/findings").glob("*.py"), ROOT / "admin/watch/checks.py"]

build_cluster_parser = cache(build_parser)
build_node_parser = cache(build_main_parser)


def find_error(line):
    words = ["1" if each in NUMBERS else each for each in shlex.split(line)]
    with redirect_stderr(io.StringIO()) as errors:
        try:
            if words[0] in COMMANDS:
                parse_options(build_cluster_parser(words[0]), words[1:])
            else:
                build_node_parser()[0].parse_args(words)
        except SystemExit:
            return f"barnabas {line}: {errors.getvalue().splitlines()[-1]}"
    return None


def check(lines):
    assert lines
    assert sorted(filter(None, map(find_error, set(lines)))) == []


def find_printed(snapshot):
    with advising_for("kafka-1:9092", "admin.properties"):
        return [line for each in findings(snapshot) for line in COMMAND.findall(each.remedy)]


def test_a_wrong_command_is_noticed():
    [line] = COMMAND.findall("then run `barnabas fsck --repair`, and wait")
    assert "required" in find_error(line)


def test_the_commands_for_recorded_clusters():
    recorded = sorted((ROOT / "tests/features/doctor/recorded").glob("*.json"))
    check([line for path in recorded for line in find_printed(from_json(path.read_bytes()))])


@pytest.mark.parametrize("name", ["orders", "-orders"])
@pytest.mark.parametrize("is_generated", [False, True])
def test_the_commands_for_what_nodes_report(name, is_generated):
    group = f"{name}'s readers"
    snapshot = healthy()
    broker = snapshot.brokers[0]
    broker.configs |= {CLUSTER_ID_KEY: "id"} if is_generated else {}
    snapshot.backlogs = [Backlog(f"{group}{number}", kind, name) for number, kind in enumerate(BacklogKind)]
    snapshot.transactions = [
        OpenTransaction(topic=name, partition=0, producer_id=7, start_offset=5, last_write_ms=0, is_confirmed=True)
    ]
    acls = (DenyAcl("User:shop", Operation.ALL, name, PatternType.PREFIXED),)
    broker.refusals = [
        Refusal(RefusalKey(kind, "User:shop", name, group, resource, Operation.READ), 5, 60, 1, True, deny_acls=acls)
        for kind in RefusalKind
        for resource in (ResourceType.TOPIC, ResourceType.GROUP, ResourceType.TRANSACTIONAL_ID)
    ]
    subjects = {
        Reason.SETTING_UNUSABLE: f"topic {name} retention.ms",
        Reason.LOG_MISSING: f"{name}-0",
        Reason.REMOTE_COPY_UNREADABLE: f"{name}-0",
        Reason.SEGMENT_DAMAGED: f"{name}-0",
        Reason.RECORDS_MISSING: f"{name}-0",
        Reason.TIERING_OFF_UNCONFIRMED: name,
    }
    broker.safeguards = [
        Safeguard(reason=reason, subject=subjects.get(reason, f"{name}-0@7"), detail="why", blockage=blockage)
        for reason in Reason
        for blockage in (None, Blockage(trim_offset=7))
    ]
    check(find_printed(snapshot))


def render(node):
    """Returns a text of the source, with 1 for each value."""
    if isinstance(node, ast.JoinedStr):
        return "".join(map(render, node.values))
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else "1"


def read_call(call):
    """Returns the line that a call such as `suggest_command` builds, if the source shows all its words."""
    words = [each for each in call.args if not (isinstance(each, ast.Name) and each.id == "snapshot")]
    for names in (each.value for each in call.keywords if each.arg == "names"):
        if not isinstance(names, ast.List | ast.Tuple):
            return None
        words += names.elts
    if any(isinstance(each, ast.Starred) for each in words):
        return None
    texts = list(map(render, words))
    if texts[:2] == ["config", "set"]:
        texts[2] = "topic" if texts[2] == "1" else texts[2]
        texts[-1] = "key=1" if texts[-1] == "1" else texts[-1]
    return None if "1" in texts[:2] else shlex.join(texts)


def test_the_commands_in_the_source():
    lines = []
    for path in CHECKS:
        nodes = list(ast.walk(ast.parse(path.read_text())))
        docstrings = {each.value for each in nodes if isinstance(each, ast.Expr)}
        parts = {part for each in nodes if isinstance(each, ast.JoinedStr) for part in each.values}
        for node in set(nodes) - docstrings - parts:
            lines += COMMAND.findall(render(node))
            if isinstance(node, ast.Call) and re.search(r"(^|\.|suggest_)(command|change)$", ast.unparse(node.func)):
                lines += filter(None, [read_call(node)])
    check(lines)


def test_no_command_has_a_sudo_that_a_node_in_a_folder_would_keep():
    assert [path.name for path in CHECKS if '"sudo barnabas ' in path.read_text()] == [], "use `as_root`"
