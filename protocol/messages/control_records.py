"""The keys and values of control records, which brokers and KRaft write into logs."""

from __future__ import annotations

from typing import Annotated, ClassVar

import msgspec

from protocol.ids import ZERO_UUID, Uuid
from protocol.schema import Array, Int16, Int32, Int64, Message, String, Struct, Uint16, Uuid128, data


class ControlRecordTypeSchema(Message):
    SPEC: ClassVar = data(versions="0", flexible="none")

    type: Annotated[int, Int16("0+")] = 0


class EndTxnMarker(Message):
    SPEC: ClassVar = data(versions="0", flexible="none")

    coordinator_epoch: Annotated[int, Int32("0+")] = 0


class LeaderChangeMessage(Message):
    SPEC: ClassVar = data(versions="0-1", flexible="0+")

    class Voter(Message):
        voter_id: Annotated[int, Int32("0+")] = 0
        voter_directory_id: Annotated[Uuid, Uuid128("1+")] = ZERO_UUID

    version: Annotated[int, Int16("0+")] = 0
    leader_id: Annotated[int, Int32("0+")] = 0
    voters: Annotated[list[LeaderChangeMessage.Voter], Array("0+")] = []
    granting_voters: Annotated[list[LeaderChangeMessage.Voter], Array("0+")] = []


class SnapshotHeaderRecord(Message):
    SPEC: ClassVar = data(versions="0", flexible="0+")

    version: Annotated[int, Int16("0+")] = 0
    last_contained_log_timestamp: Annotated[int, Int64("0+")] = 0


class SnapshotFooterRecord(Message):
    SPEC: ClassVar = data(versions="0", flexible="0+")

    version: Annotated[int, Int16("0+")] = 0


class KRaftVersionRecord(Message):
    SPEC: ClassVar = data(versions="0", flexible="0+")

    version: Annotated[int, Int16("0+")] = 0
    kraft_version: Annotated[int, Int16("0+")] = 0


class VotersRecord(Message):
    SPEC: ClassVar = data(versions="0", flexible="0+")

    class Endpoint(Message):
        name: Annotated[str, String("0+", key=True)] = ""
        host: Annotated[str, String("0+")] = ""
        port: Annotated[int, Uint16("0+")] = 0

    class KRaftVersionFeature(Message):
        min_supported_version: Annotated[int, Int16("0+")] = 0
        max_supported_version: Annotated[int, Int16("0+")] = 0

    class Voter(Message):
        voter_id: Annotated[int, Int32("0+")] = 0
        voter_directory_id: Annotated[Uuid, Uuid128("0+")] = ZERO_UUID
        endpoints: Annotated[list[VotersRecord.Endpoint], Array("0+")] = []
        kraft_version_feature: Annotated[VotersRecord.KRaftVersionFeature, Struct("0+")] = msgspec.field(
            default_factory=lambda: VotersRecord.KRaftVersionFeature()
        )

    version: Annotated[int, Int16("0+")] = 0
    voters: Annotated[list[VotersRecord.Voter], Array("0+")] = []
