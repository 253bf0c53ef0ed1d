"""Compares the topics, and what the clients have received, with the acknowledgements in the ledger."""

from __future__ import annotations

import time
from collections import Counter, defaultdict
from itertools import pairwise

import yaml
from confluent_kafka import TopicPartition

from tests.faults.soak.access import Access
from tests.faults.soak.application import GROUPS, RATES, SHORT_LIVED_RECORDS, checksum_of, is_poison, number_of
from tests.faults.soak.ledger import Ledger, Row
from tests.support.long_runs import say

EXPIRY_DELAY_S = 300


class RecordChecker:
    def __init__(self, access: Access, ledger: Ledger, margin_s: float) -> None:
        """Records of the last `margin_s` need not have arrived yet."""
        self._access, self._ledger, self._margin_s = access, ledger, margin_s
        limit = time.time() - margin_s
        created = max((row["at"] for row in ledger.rows("created-again")), default=0)
        self._acked: dict[str, list[Row]] = defaultdict(list)
        for row in ledger.rows("acked"):
            if row["at"] < limit and (row["topic"] != "app.scratch" or row["number"] / 1e6 > created):
                self._acked[row["topic"]].append(row)
        self._orders = {row["number"] for row in self._acked["app.orders"]}
        self._aborted = {row["attempt"] for row in ledger.rows("transactions") if not row["committed"]}

    def check(self) -> None:
        self._expect_none("topics were never written", (topic for topic in RATES if not self._acked[topic]))
        tables = ("transactions", "jobs", "schemas", "short-lived")
        self._expect_none("clients have done nothing", (each for each in tables if not self._ledger.rows(each)))
        declared = yaml.safe_load((self._access.directory / "cluster.yaml").read_text())["topics"]
        for topic in RATES:
            self._check_topic(topic, declared[topic]["config"])
        self._check_invoices()
        self._check_groups()
        if not self._margin_s:
            self._check_offsets()
        self._check_queue()
        self._check_schemas()
        say(f"checked {sum(map(len, self._acked.values()))} acknowledged records")

    def _expect_none(self, what, found):
        if found := sorted(found):
            self._ledger.add_problem(f"{len(found)} {what}, such as {found[:3]} and {found[-1]}")

    def _check_topic(self, topic, config):
        messages = self._access.read_all(topic)
        stored = {number_of(each): (each.partition(), each.offset(), checksum_of(each)) for each in messages}
        required = self._acked[topic]
        if (retention_ms := config.get("retention.ms", -1)) > 0:
            oldest_s = time.time() - retention_ms / 1000
            required = [row for row in required if row["number"] / 1e6 > oldest_s]
            overdue = (number for number in stored if number / 1e6 < oldest_s - EXPIRY_DELAY_S)
            self._expect_none(f"records of {topic} are long past retention", overdue)
        if "compact" in config.get("cleanup.policy", ""):
            newest = {each.key().decode(): number_of(each) for each in messages}
            last_rows = {row["key"]: row for row in required}.values()
            required = [row for row in last_rows if newest.get(row["key"], 0) <= row["number"]]
            required = [row for row in required if row["key"] in newest or row["checksum"] is not None]
        self._expect_none(f"records of {topic} are lost", _missing(required, stored))
        changed = (
            row["number"]
            for row in self._acked[topic]
            if row["offset"] is not None  # librdkafka does not know the offset of some retried records.
            and stored.get(row["number"]) not in (None, (row["partition"], row["offset"], row["checksum"]))
        )
        self._expect_none(f"records of {topic} have moved or changed", changed)
        self._expect_none(f"records of {topic} are there twice", _repeated(messages))
        by_place = sorted(stored, key=lambda number: stored[number][:2])
        swapped = (
            after for before, after in pairwise(by_place) if stored[before][0] == stored[after][0] and before > after
        )
        self._expect_none(f"records of {topic} are out of order", swapped)

    def _check_invoices(self):
        invoices = self._access.read_all("app.invoices")
        self._expect_none("orders have no invoice", self._orders - set(map(number_of, invoices)))
        self._expect_none("orders have two invoices", _repeated(invoices))
        self._expect_none(
            "aborted transactions can be read", {each.value().decode() for each in invoices} & self._aborted
        )

    def _check_groups(self):
        for group, (_, topics) in GROUPS.items():
            rows, seen = self._ledger.rows(group), defaultdict(set)
            for row in rows:
                seen[row["topic"]].add(row["number"])
            for topic in topics:
                self._expect_none(
                    f"records of {topic} were skipped by {group}", _missing(self._acked[topic], seen[topic])
                )
            self._expect_none(f"invoices were skipped by {group}", self._orders - seen["app.invoices"])
            self._expect_none(f"aborted transactions reached {group}", {row["attempt"] for row in rows} & self._aborted)
        incomplete = (row["topic"] for row in self._ledger.rows("short-lived") if row["read"] < SHORT_LIVED_RECORDS)
        self._expect_none("short-lived topics were not read whole", incomplete)

    def _check_offsets(self):
        for group, topic in (
            ("app.billing", "app.orders"),
            ("app.classic", "app.orders"),
            ("app.modern", "app.events"),
        ):
            ends = {row["partition"]: row["offset"] + 1 for row in self._acked[topic] if row["offset"] is not None}
            consumer = self._access.consumer(group)
            committed = consumer.committed([TopicPartition(topic, each) for each in ends], 60)
            consumer.close()
            wrong = ((each.partition, each.offset) for each in committed if each.offset != ends[each.partition])
            self._expect_none(f"offsets of {group} are not at the end", wrong)

    def _check_queue(self):
        jobs = self._ledger.rows("jobs")
        letters = {int(each.value().split()[0]) for each in self._access.read_all("dlq.jobs") if each.value()}
        done = {row["number"] for row in jobs if row["verdict"] == "ACCEPT"}
        self._expect_none("jobs are neither done nor dead letters", _missing(self._acked["app.jobs"], done | letters))
        self._expect_none("good jobs are dead letters", (number for number in letters if not is_poison(number)))
        settled = {
            row["number"]: row["at"] for row in reversed(jobs) if row["confirmed"] and row["verdict"] != "RELEASE"
        }
        again = (row["number"] for row in jobs if row["received"] > settled.get(row["number"], row["received"]) + 0.1)
        self._expect_none("jobs came again after their confirmation", again)

    def _check_schemas(self):
        registered = [row for row in self._ledger.rows("schemas") if row["at"] < time.time() - self._margin_s]
        for url in self._access.registries:
            stored = {each["id"]: each["schema"] for each in self._access.ask_registry(f"{url}/schemas?limit=100000")}
            wrong = (row["id"] for row in registered if row["field"] not in stored.get(row["id"], ""))
            self._expect_none(f"schemas are lost or changed at {url}", wrong)


def _missing(rows, numbers):
    return [row["number"] for row in rows if row["number"] not in numbers]


def _repeated(messages):
    return [number for number, count in Counter(map(number_of, messages)).items() if count > 1]
