"""Selects the Kafka test classes to run.

left_out.tsv says why the others are not selected. Read a class for addresses outside this machine before you add it,
and mark such tests `not run` in reasons.tsv.
"""

from __future__ import annotations

_CLIENTS = "org.apache.kafka.clients"
_TOOLS = "org.apache.kafka.tools"
_STREAMS = "org.apache.kafka.streams.integration"
_STREAMS_TOOL = f"{_TOOLS}.streams"
STREAMS_PACKAGES = (_STREAMS, _STREAMS_TOOL)
"""Their tests take the cluster of Kafka Streams' harness."""


def _classes(package: str, names: str) -> list[str]:
    return [f"{package}.{name}" for name in names.split()]


CLIENTS = _classes(
    _CLIENTS,
    """
    consumer.PlaintextConsumerPollTest consumer.PlaintextConsumerAssignTest consumer.PlaintextConsumerCommitTest
    consumer.PlaintextConsumerFetchTest consumer.PlaintextConsumerCallbackTest
    consumer.PlaintextConsumerSubscriptionTest consumer.PlaintextConsumerCloseTest consumer.ConsumerIntegrationTest
    consumer.ConsumerTopicCreationTest TransactionsExpirationTest TransactionsWithMaxInFlightOneTest
    producer.ProducerIdExpirationTest producer.ProducerFailureHandlingTest producer.ProducerCompressionTest
    producer.ProducerSendWhileDeletionTest producer.ProducerIntegrationTest admin.ListOffsetsIntegrationTest
    admin.DeleteTopicTest admin.DynamicGroupConfigIntegrationTest admin.AdminFenceProducersTest
    admin.DescribeProducersWithBrokerIdTest admin.DescribeFeaturesTest admin.ConcurrentListOffsetsRequestTest
    admin.StaticBrokerConfigTest admin.AutoTopicCreationTest admin.ClientTelemetryTest ClientRebootstrapTest
    MetadataVersionIntegrationTest consumer.PlaintextConsumerTest consumer.ShareConsumerTest
    consumer.ShareConsumerRackAwareTest consumer.ShareConsumerRackAwareTest$WithAssignmentBatchingDisabledTest
    admin.DescribeAuthorizedOperationsTest admin.RackAwareAutoTopicCreationTest consumer.ConsumerBounceTest
    consumer.SaslPlainPlaintextConsumerTest
    """,
)
SERVER = _classes(
    "kafka",
    """
    server.ConsumerGroupHeartbeatRequestTest server.ConsumerProtocolMigrationTest
    server.StreamsGroupHeartbeatRequestTest server.StreamsGroupDescribeRequestTest
    server.ShareGroupHeartbeatRequestTest server.ShareGroupDescribeRequestTest server.ShareFetchAcknowledgeRequestTest
    server.OffsetFetchRequestTest server.OffsetCommitRequestTest server.OffsetDeleteRequestTest
    server.TxnOffsetCommitRequestTest server.WriteTxnMarkersRequestTest server.ConsumerGroupDescribeRequestTest
    server.LeaveGroupRequestTest server.JoinGroupRequestTest server.SyncGroupRequestTest server.HeartbeatRequestTest
    server.ListGroupsRequestTest server.DeleteGroupsRequestTest server.DescribeGroupsRequestTest
    server.ApiVersionsRequestTest server.DescribeQuorumRequestTest api.GroupCoordinatorIntegrationTest
    server.ShareGroupHeartbeatRequestTest$WithAssignmentBatchingDisabledTest
    server.StreamsGroupHeartbeatRequestTest$WithAssignmentBatchingDisabledTest
    """,
) + _classes(
    "org.apache.kafka.server",
    """
    BrokerRegistrationRequestTest CordonedLogDirsIntegrationTest EligibleLeaderReplicasIntegrationTest
    LogManagerIntegrationTest MetadataRequestTest UncleanLeaderElectionTest config.DynamicConfigTest
    log.LogAppendTimeTest quota.ClientQuotasRequestTest BootstrapControllersIntegrationTest
    """,
)
TOOLS = _classes(
    _TOOLS,
    """
    TopicCommandTest consumer.group.DescribeConsumerGroupTest consumer.group.ResetConsumerGroupOffsetTest
    GetOffsetShellTest ConfigCommandIntegrationTest AclCommandTest ClusterToolTest
    consumer.group.DeleteOffsetsConsumerGroupCommandIntegrationTest FeatureCommandTest
    consumer.group.ListConsumerGroupTest consumer.group.DeleteConsumerGroupsTest LogDirsCommandTest
    consumer.ConsoleConsumerTest MetadataQuorumCommandTest BrokerApiVersionsCommandTest GroupsCommandTest
    DeleteRecordsCommandTest UserScramCredentialsCommandTest LeaderElectionCommandTest
    reassign.ReassignPartitionsCommandTest
    consumer.group.AuthorizerIntegrationTest ResetIntegrationTest
    """,
)
CORE = _classes(
    "kafka",
    """
    api.PlaintextAdminIntegrationTest api.PlaintextConsumerAssignorsTest api.PlaintextProducerSendTest
    api.TransactionsTest server.ProduceRequestTest server.FetchRequestTest server.FetchRequestMaxBytesTest
    server.ListOffsetsRequestTest server.OffsetsForLeaderEpochRequestTest server.CreateTopicsRequestTest
    server.DeleteTopicsRequestTest server.DeleteTopicsRequestWithDeletionDisabledTest server.DeleteRecordsRequestTest
    server.DescribeClusterRequestTest server.DescribeLogDirsRequestTest server.AlterReplicaLogDirsRequestTest
    server.DynamicConfigChangeTest server.EdgeCaseRequestTest server.ApiVersionsResponseIntegrationTest
    server.AddPartitionsToTxnRequestServerTest server.ControllerMutationQuotaTest
    server.DelegationTokenRequestsOnPlainTextTest server.AlterUserScramCredentialsRequestTest
    server.DescribeUserScramCredentialsRequestTest network.DynamicConnectionQuotaTest api.AuthorizerIntegrationTest
    admin.AddPartitionsTest api.TransactionsBounceTest server.FetchFromFollowerIntegrationTest server.ReplicaFetchTest
    server.SaslApiVersionsRequestTest server.epoch.LeaderEpochIntegrationTest
    api.SslConsumerTest api.SslProducerSendTest server.LogOffsetTest server.ServerShutdownTest
    """,
)
STREAMS = _classes(
    _STREAMS,
    """
    RebalanceProtocolMigrationIntegrationTest InternalTopicIntegrationTest IQv2EndpointToPartitionsIntegrationTest
    StandbyTaskCreationIntegrationTest HandlingSourceTopicDeletionIntegrationTest
    JoinWithIncompleteMetadataIntegrationTest StreamsUncaughtExceptionHandlerIntegrationTest
    KStreamRepartitionIntegrationTest RestoreIntegrationTest EosIntegrationTest SmokeTestDriverIntegrationTest
    IQv2IntegrationTest IQv2VersionedStoreIntegrationTest MetricsIntegrationTest RocksDBMetricsIntegrationTest
    IQv2StoreIntegrationTest KafkaStreamsTelemetryIntegrationTest
    RebalanceProtocolMigrationIntegrationTest$WithAssignmentBatchingDisabledTest
    SmokeTestDriverIntegrationTest$WithAssignmentBatchingDisabledTest
    """,
) + _classes(
    _STREAMS_TOOL,
    """
    ListStreamsGroupTest DescribeStreamsGroupTest DeleteStreamsGroupTest DeleteStreamsGroupOffsetTest
    ResetStreamsGroupOffsetTest
    """,
)
"""Of these only the cases with group.protocol=streams are run."""
SELECTIONS = {"clients": CLIENTS, "server": SERVER, "tools": TOOLS, "core": CORE, "streams": STREAMS}


def selected(names: list[str]) -> list[str]:
    """The classes that `names` stand for: selections, and classes by their full names."""
    return [each for name in names for each in SELECTIONS.get(name, [name])]
