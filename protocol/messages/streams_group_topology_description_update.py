"""StreamsGroupTopologyDescriptionUpdate (API key 93): a member sends the description of its Streams topology."""

from __future__ import annotations

from typing import Annotated, ClassVar

import msgspec

from protocol.schema import Array, Int8, Int16, Int32, Message, String, Struct, request, response


class StreamsGroupTopologyDescriptionUpdateRequest(Message):
    SPEC: ClassVar = request(key=93, versions="0", flexible="0+", listeners=("broker",))

    class TopologyDescriptionNode(Message):
        name: Annotated[str, String("0+")] = ""
        node_type: Annotated[int, Int8("0+")] = 0
        source_topics: Annotated[list[str], Array("0+", of=String)] = []
        sink_topic: Annotated[str | None, String("0+", nullable="0+")] = None
        stores: Annotated[list[str], Array("0+", of=String)] = []
        successors: Annotated[list[str], Array("0+", of=String)] = []

    class TopologyDescriptionSubtopology(Message):
        subtopology_id: Annotated[str, String("0+")] = ""
        nodes: Annotated[list[StreamsGroupTopologyDescriptionUpdateRequest.TopologyDescriptionNode], Array("0+")] = []

    class TopologyDescriptionGlobalStore(Message):
        source: Annotated[StreamsGroupTopologyDescriptionUpdateRequest.TopologyDescriptionNode, Struct("0+")] = (
            msgspec.field(
                default_factory=lambda: StreamsGroupTopologyDescriptionUpdateRequest.TopologyDescriptionNode()
            )
        )
        processor: Annotated[StreamsGroupTopologyDescriptionUpdateRequest.TopologyDescriptionNode, Struct("0+")] = (
            msgspec.field(
                default_factory=lambda: StreamsGroupTopologyDescriptionUpdateRequest.TopologyDescriptionNode()
            )
        )

    class TopologyDescription(Message):
        subtopologies: Annotated[
            list[StreamsGroupTopologyDescriptionUpdateRequest.TopologyDescriptionSubtopology], Array("0+")
        ] = []
        global_stores: Annotated[
            list[StreamsGroupTopologyDescriptionUpdateRequest.TopologyDescriptionGlobalStore], Array("0+")
        ] = []

    group_id: Annotated[str, String("0+")] = ""
    member_id: Annotated[str, String("0+")] = ""
    topology_epoch: Annotated[int, Int32("0+")] = 0
    topology_description: Annotated[StreamsGroupTopologyDescriptionUpdateRequest.TopologyDescription, Struct("0+")] = (
        msgspec.field(default_factory=lambda: StreamsGroupTopologyDescriptionUpdateRequest.TopologyDescription())
    )


class StreamsGroupTopologyDescriptionUpdateResponse(Message):
    SPEC: ClassVar = response(key=93, versions="0", flexible="0+")

    throttle_time_ms: Annotated[int, Int32("0+")] = 0
    error_code: Annotated[int, Int16("0+")] = 0
    error_message: Annotated[str | None, String("0+", nullable="0+")] = None
