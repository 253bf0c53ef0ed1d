"""The commands that run against a three-node cluster, in order, with the placeholders of `commands.py`.

$B names all brokers, $C all controllers, and `$directory` is the third node's directory id.

A line that begins with "?" is repeated until the operation that it reports is no longer in progress. Quorum queries are
also repeated if the leader may just have stopped: once told that there is no leader, the admin client does not ask
again until its metadata expires. "!stop N" and "!start N" stop and start a node.
"""

from __future__ import annotations

from tests.kafka.tools.commands import Tool

_TOOLS = "org.apache.kafka.tools."

CLUSTER_FILES = {
    "move-solo.json": '{"topics": [{"topic": "solo"}], "version": 1}',
    "solo.json": '{"version": 1, "partitions": [{"topic": "solo", "partition": 0, "replicas": [2]}]}',
    "wide.json": '{"version": 1, "partitions": [{"topic": "heavy", "partition": 0, "replicas": [3, 1]}]}',
    "heavy.json": '{"version": 1, "partitions": [{"topic": "heavy", "partition": 0, "replicas": [2]}]}',
    "elect-all.json": '{"partitions": [{"topic": "orders", "partition": 2}]}',
}

CLUSTER_TOOLS: tuple[Tool, ...] = (
    Tool(
        "kafka-cluster",
        f"{_TOOLS}ClusterTool",
        """
        cluster-id $B
        cluster-id $C
        list-endpoints $B
        list-endpoints $C
        """,
    ),
    Tool(
        "kafka-metadata-quorum",
        f"{_TOOLS}MetadataQuorumCommand",
        """
        $B describe --status
        $C describe --status
        $B describe --replication
        $C describe --replication
        ?$B remove-controller --controller-id 3 --controller-directory-id AAAAAAAAAAAAAAAAAAAAAA
        $C remove-controller --controller-id 3 --controller-directory-id $directory
        ?$C describe --replication
        $C remove-controller --controller-id 3 --controller-directory-id $directory
        --command-config $files/node3.properties $B add-controller
        $C describe --replication
        --command-config $files/node3.properties $C add-controller
        """,
    ),
    Tool(
        "kafka-features",
        f"{_TOOLS}FeatureCommand",
        """
        $C describe
        $B downgrade --feature metadata.version=29
        $C upgrade --feature metadata.version=33
        """,
    ),
    Tool(
        "kafka-topics",
        f"{_TOOLS}TopicCommand",
        """
        $B --create --topic orders --replica-assignment 1:2:3,2:3:1,3:1:2
        $B --create --topic solo --replica-assignment 1
        $B --create --topic heavy --replica-assignment 1
        $B --create --topic pair --replica-assignment 3:1 --config min.insync.replicas=2
        $B --create --topic wide --partitions 3 --replication-factor 4
        $B --describe --topic orders
        """,
    ),
    Tool(
        "kafka-configs",
        "org.apache.kafka.tools.ConfigCommand",
        """
        $B --alter --entity-type brokers --entity-name 1 --add-config leader.replication.throttled.rate=1000
        $C --alter --entity-type brokers --entity-default --add-config follower.replication.throttled.rate=2000
        $C --describe --entity-type brokers --entity-default
        $B --describe --entity-type brokers --entity-name 1
        $B --describe --entity-type brokers
        $B --alter --entity-type brokers --entity-name 7 --add-config log.cleaner.threads=2
        $B --alter --entity-type brokers --entity-name 1 --delete-config leader.replication.throttled.rate
        $C --alter --entity-type brokers --entity-default --delete-config follower.replication.throttled.rate
        $B --describe --entity-type brokers --entity-name 1
        """,
    ),
    Tool(
        "kafka-reassign-partitions",
        f"{_TOOLS}reassign.ReassignPartitionsCommand",
        """
        $B --generate --topics-to-move-json-file $files/move-solo.json --broker-list 2
        $B --execute --reassignment-json-file $files/solo.json --throttle 1000000
        ?$B --verify --reassignment-json-file $files/solo.json
        $C --list
        """,
    ),
    Tool(
        "kafka-producer-perf-test",
        f"{_TOOLS}ProducerPerformance",
        "$B --topic heavy --num-records 6000 --record-size 1000 --throughput -1",
    ),
    Tool(
        "kafka-reassign-partitions",
        f"{_TOOLS}reassign.ReassignPartitionsCommand",
        """
        $B --execute --reassignment-json-file $files/heavy.json --throttle 1000
        $B --verify --reassignment-json-file $files/heavy.json --preserve-throttles
        $B --list
        $B --execute --reassignment-json-file $files/heavy.json --throttle 2000
        $B --execute --reassignment-json-file $files/heavy.json --throttle 2000 --additional
        $B --cancel --reassignment-json-file $files/heavy.json
        $C --list
        $C --execute --reassignment-json-file $files/wide.json
        ?$C --verify --reassignment-json-file $files/wide.json
        """,
    ),
    Tool(
        "kafka-log-dirs",
        f"{_TOOLS}LogDirsCommand",
        """
        $B --describe --topic-list solo --broker-list 1,2,3
        $C --describe --topic-list solo --broker-list 1
        """,
    ),
    Tool(
        "kafka-topics",
        f"{_TOOLS}TopicCommand",
        """
        $B --describe --topic solo
        !stop 3
        $B --describe --topic orders
        $B --describe --under-replicated-partitions
        $B --describe --under-min-isr-partitions
        $B --describe --at-min-isr-partitions
        $B --describe --unavailable-partitions
        """,
    ),
    Tool(
        "kafka-leader-election",
        f"{_TOOLS}LeaderElectionCommand",
        """
        $B --election-type preferred --topic orders --partition 2
        $B --election-type unclean --topic orders --partition 2
        """,
    ),
    Tool(
        "kafka-cluster",
        f"{_TOOLS}ClusterTool",
        """
        list-endpoints $B --include-fenced-brokers
        unregister $B --id 3
        unregister $C --id 3
        list-endpoints $B --include-fenced-brokers
        !start 3
        list-endpoints $B
        """,
    ),
    Tool(
        "kafka-leader-election",
        f"{_TOOLS}LeaderElectionCommand",
        """
        ?$B --election-type preferred --path-to-json-file $files/elect-all.json
        $C --election-type preferred --topic orders --partition 0
        """,
    ),
    Tool(
        "kafka-metadata-shell",
        "org.apache.kafka.shell.MetadataShell",
        """
        --snapshot $snapshot ls image
        ?--snapshot $snapshot ls image/topics/byName/solo
        ?--snapshot $snapshot cat image/topics/byName/solo/0
        """,
    ),
)

CLUSTER_DIFFERENCES: dict[str, str] = {
    r"^kafka-metadata-shell .* image/topics": "The shell may wait for ever at a snapshot, of either kind: what it has "
    "read counts only if it had seen the end before.",
}
"""Commands (as regular expressions) that print something else here, and why."""
