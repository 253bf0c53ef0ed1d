"""A node reports every kind of refusal and backlog, and sends no other value that the previous release lacks."""

import json
from unittest.mock import patch

from broker.lag.monitor import LagMonitor
from broker.node.refusal_monitor import RefusalMonitor
from client.broker_status import build_status_request
from protocol.extensions.apply_status import ApplyState
from protocol.extensions.group_backlog import Backlog, BacklogKind
from protocol.extensions.group_lag import Progress
from protocol.extensions.refusals import REFUSALS_KEY, Refusal, RefusalKey, RefusalKind
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.messages.describe_configs import DescribeConfigsResponse
from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from tests.support.node_in_memory import Machine


def test_every_reader_gets_all_kinds():
    refusal_kinds, backlog_kinds = ["later", *RefusalKind], ["later", *BacklogKind]

    async def work(life):
        client = await life.connect()

        async def ask_refusals(*keys):
            response = await client.ask(build_status_request(1, REFUSALS_KEY, *keys), 4, DescribeConfigsResponse)
            [entry] = response.results[0].configs
            return [each["key"]["kind"] for each in json.loads(entry.value)]

        async def ask_backlogs(query):
            request = ListGroupsRequest()
            encode_tag(request, Tag.GROUP_BACKLOGS, query)
            response = await client.ask(request, 4, ListGroupsResponse)
            return {each["group"]: each["kind"] for each in decode_tag(response, Tag.GROUP_BACKLOGS, list)}

        # The tools of 0.10.0 still send this key and this field.
        assert await ask_refusals("barnabas.all.kinds") == await ask_refusals() == refusal_kinds
        for query in ({"reads_all_kinds": True}, {"group": None}):
            assert await ask_backlogs(query) == {each: each for each in backlog_kinds}

    with (
        patch.object(
            RefusalMonitor, "report", lambda _: [Refusal(RefusalKey(each), 1, 0, 0) for each in refusal_kinds]
        ),
        patch.object(LagMonitor, "report_backlogs", lambda _: [Backlog(str(each), each) for each in backlog_kinds]),
    ):
        Machine(1).run(work)


def test_the_other_enums_of_reports_have_only_the_values_of_the_previous_release():
    """Before you add a value, make sure that the previous release's tools can decode it."""
    assert set(ApplyState) == {"applied", "pending", "withheld", "failed"}
    assert set(Progress) == {"no members", "keeping up", "catching up", "unknown", "falling behind", "stuck"}
