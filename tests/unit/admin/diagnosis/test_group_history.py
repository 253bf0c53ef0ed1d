from __future__ import annotations

from admin.diagnosis.group_history import rebalances
from protocol.coordinator.group import (
    ConsumerGroupMemberMetadataKey,
    ConsumerGroupMemberMetadataValue,
    ConsumerGroupMetadataKey,
    ConsumerGroupMetadataValue,
    GroupMetadataKey,
    GroupMetadataValue,
    OffsetCommitKey,
    OffsetCommitValue,
)
from protocol.coordinator.serde import encode_key, encode_value
from protocol.records.record import Record
from protocol.schema import Message


class Log:
    def __init__(self) -> None:
        self.records: list[Record] = []

    def write(self, key: Message, value: Message | None, version: int = 0) -> None:
        offset = len(self.records)
        data = None if value is None else encode_value(value, version)
        self.records.append(Record(offset, 1000 + offset, encode_key(key), data))

    def generation(self, group: str, number: int, *members: str, protocol: str = "consumer") -> None:
        make = GroupMetadataValue.MemberMetadata
        value = GroupMetadataValue(
            protocol_type=protocol,
            generation=number,
            members=[
                make(member_id=each, client_id=each.partition("-")[0], client_host="/10.0.0.9") for each in members
            ],
        )
        self.write(GroupMetadataKey(group=group), value, 3)


def test_member_changes_are_derived_from_the_generations_of_a_classic_group() -> None:
    log = Log()
    log.generation("g", 1, "a-1")
    log.write(OffsetCommitKey(group="g", topic="t", partition=0), OffsetCommitValue(offset=5), 3)
    log.generation("g", 2, "a-1", "b-1")
    log.generation("g", 2, "a-1", "b-1")  # A static member has been replaced: no rebalance.
    log.generation("other", 1, "x-1")
    log.generation("g", 3, "b-1", "a-2")
    found = [each for each in rebalances(log.records) if each.group == "g"]
    assert [each.generation for each in found] == [1, 2, 3]
    assert found[0].joined is None, "nobody knows who was there before"
    assert [str(each) for each in found[1].joined or []] == ["b at 10.0.0.9"]
    assert found[1].left == []
    assert [each.id for each in found[2].joined or []] == ["a-2"]
    assert [each.id for each in found[2].left or []] == ["a-1"]
    assert found[2].timestamp_ms == 1005


def test_creating_a_group_is_not_a_rebalance() -> None:
    log = Log()
    log.generation("g", 0)
    log.generation("g", 1, "a-1")
    (first,) = rebalances(log.records)
    assert first.generation == 1
    assert [each.id for each in first.joined or []] == ["a-1"]


def test_member_changes_are_derived_from_the_records_of_the_consumer_protocol() -> None:
    log = Log()

    def member(name: str, *, is_there: bool = True) -> None:
        value = ConsumerGroupMemberMetadataValue(client_id=name, client_host="/h", classic_member_metadata=None)
        log.write(ConsumerGroupMemberMetadataKey(group_id="g", member_id=f"{name}-1"), value if is_there else None)

    def epoch(number: int) -> None:
        log.write(ConsumerGroupMetadataKey(group_id="g"), ConsumerGroupMetadataValue(epoch=number))

    member("a")
    epoch(1)
    member("b")
    epoch(2)
    member("a", is_there=False)
    epoch(3)
    found = list(rebalances(log.records))
    assert [(each.generation, each.members) for each in found] == [(1, 1), (2, 2), (3, 1)]
    assert [str(each) for each in found[2].left or []] == ["a at h"]
    assert found[2].joined == []


def test_unknown_records_are_skipped() -> None:
    log = Log()
    log.records = [
        Record(0, 0, None, b""),
        Record(1, 0, b"\x00\x63zz", b""),
        Record(2, 0, encode_key(GroupMetadataKey(group="g")), b"\x00\x63"),
    ]
    log.generation("g", 1, "a-1")
    assert [each.generation for each in rebalances(log.records)] == [1]


def test_elections_of_schema_registries_pause_no_consumer() -> None:
    log = Log()
    for protocol in ("sr", "consumer", "connect"):
        log.generation(protocol, 1, "a-1", protocol=protocol)
        log.generation(protocol, 2, "a-2", protocol=protocol)
    assert [each.group for each in rebalances(log.records) if each.is_harmless] == ["sr", "sr"]


def test_a_change_of_protocol_that_keeps_the_generation_is_not_a_rebalance() -> None:
    log = Log()

    def move_to_consumer_protocol(epoch: int) -> None:
        log.write(GroupMetadataKey(group="g"), None)
        member = ConsumerGroupMemberMetadataValue(client_id="a", client_host="/h", classic_member_metadata=None)
        log.write(ConsumerGroupMemberMetadataKey(group_id="g", member_id="a-1"), member)
        log.write(ConsumerGroupMetadataKey(group_id="g"), ConsumerGroupMetadataValue(epoch=epoch))

    log.generation("g", 1, "a-1")
    move_to_consumer_protocol(1)
    log.write(ConsumerGroupMemberMetadataKey(group_id="g", member_id="a-1"), None)
    log.write(ConsumerGroupMetadataKey(group_id="g"), None)
    log.generation("g", 1, "a-1")
    assert [each.generation for each in rebalances(log.records)] == [1]

    log.generation("g", 2)
    move_to_consumer_protocol(2)  # An empty group is replaced by a new one, whose epochs start again.
    assert [(each.generation, each.members) for each in rebalances(log.records)] == [(1, 1), (2, 0), (2, 1)]
