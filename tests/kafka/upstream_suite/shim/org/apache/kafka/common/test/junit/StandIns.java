package org.apache.kafka.common.test.junit;

import static org.mockito.Mockito.RETURNS_DEFAULTS;
import static org.mockito.Mockito.mock;
import static org.mockito.Mockito.withSettings;

import java.io.File;
import com.yammer.metrics.core.Meter;
import com.yammer.metrics.core.Metric;
import com.yammer.metrics.core.MetricsRegistry;
import java.io.IOException;
import java.lang.reflect.Method;
import java.io.InputStream;
import java.net.URI;
import java.net.URLConnection;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;

import kafka.cluster.Partition;
import kafka.log.LogManager;
import kafka.network.SocketServer;
import kafka.raft.KafkaRaftManager;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaApis;
import kafka.server.KafkaConfig;
import kafka.server.QuotaFactory.QuotaManagers;
import kafka.server.ReplicaManager;
import kafka.server.ReplicationQuotaManager;
import kafka.server.SharedServer;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.internals.Topic;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.message.DescribeConfigsRequestData;
import org.apache.kafka.common.message.DescribeConfigsResponseData;
import org.apache.kafka.common.message.DescribeProducersRequestData;
import org.apache.kafka.common.message.DescribeProducersResponseData;
import org.apache.kafka.common.message.DescribeQuorumResponseData;
import org.apache.kafka.common.message.ListOffsetsRequestData.ListOffsetsPartition;
import org.apache.kafka.common.metrics.KafkaMetric;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.record.internal.FileRecords;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.ApiError;
import org.apache.kafka.common.requests.ApiVersionsRequest;
import org.apache.kafka.common.requests.ApiVersionsResponse;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.CreateAclsResponse;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsResponse;
import org.apache.kafka.common.requests.DescribeAclsRequest;
import org.apache.kafka.common.requests.DescribeAclsResponse;
import org.apache.kafka.common.requests.DescribeConfigsRequest;
import org.apache.kafka.common.requests.DescribeConfigsResponse;
import org.apache.kafka.common.requests.DescribeConfigsResponse.ConfigSource;
import org.apache.kafka.common.requests.DescribeProducersRequest;
import org.apache.kafka.common.requests.DescribeProducersResponse;
import org.apache.kafka.common.requests.DescribeQuorumRequest;
import org.apache.kafka.common.requests.DescribeQuorumResponse;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.FetchResponse;
import org.apache.kafka.common.requests.IncrementalAlterConfigsRequest;
import org.apache.kafka.common.requests.IncrementalAlterConfigsResponse;
import org.apache.kafka.common.requests.ListOffsetsRequest;
import org.apache.kafka.common.requests.ListOffsetsResponse;
import org.apache.kafka.common.requests.MetadataRequest;
import org.apache.kafka.common.requests.MetadataResponse;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.coordinator.group.GroupConfigManager;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.image.loader.MetadataLoader;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.LeaderRecoveryState;
import org.apache.kafka.raft.KafkaRaftClient;
import org.apache.kafka.raft.LeaderAndEpoch;
import org.apache.kafka.raft.LogOffsetMetadata;
import org.apache.kafka.raft.RaftLog;
import org.apache.kafka.server.BrokerLifecycleManager;
import org.apache.kafka.server.IntegrationTestUtils;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.server.config.QuotaConfig;
import org.apache.kafka.server.metrics.KafkaYammerMetrics;
import org.apache.kafka.storage.internals.checkpoint.OffsetCheckpointFile;
import org.apache.kafka.storage.internals.checkpoint.PartitionMetadataFile;
import org.apache.kafka.storage.internals.log.FetchDataInfo;
import org.apache.kafka.storage.internals.log.LogCleaner;
import org.apache.kafka.storage.internals.log.LogConfig;
import org.apache.kafka.storage.internals.log.LogFileUtils;
import org.apache.kafka.storage.internals.log.LogSegment;
import org.apache.kafka.storage.internals.log.ProducerStateEntry;
import org.apache.kafka.storage.internals.log.ProducerStateManager;
import org.apache.kafka.storage.internals.log.ProducerStateManagerConfig;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import org.mockito.stubbing.Answer;
import org.opentest4j.TestAbortedException;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Brokers and controllers as the tests and the base classes of their harness look into them. What a node tells whoever
 * asks it, and what its directories hold, is looked up there; a test that asks for more aborts.
 */
public final class StandIns {
    private static final Map<String, String> OF_OFFSETS_TOPIC =
        Map.of("cleanup.policy", "compact", "compression.type", "producer", "segment.bytes", "104857600");

    private StandIns() {}

    public static BrokerServer broker(ExternalCluster.Node node) {
        KafkaConfig config = KafkaConfig.fromProps(properties(node));
        KRaftMetadataCache cache = metadataCache(node);
        SocketServer sockets = sockets(node);
        GroupConfigManager groupConfigs = standIn(GroupConfigManager.class, Map.of(
            "groupConfig", call -> groupConfig(node, call.getArgument(0))));
        GroupCoordinator groups = standIn(GroupCoordinator.class, Map.of(
            "groupConfig", call -> groupConfig(node, call.getArgument(0)),
            "groupMetadataTopicConfigs", call -> {
                Properties properties = new Properties();
                properties.putAll(OF_OFFSETS_TOPIC);
                return properties;
            }));
        KafkaApis apis = standIn(KafkaApis.class, Map.of(
            "brokerId", call -> node.id(),
            "metadataCache", call -> cache,
            "clusterId", call -> clusterId(node),
            "isConsumerGroupProtocolEnabled", call -> groupVersion(node) > 0));
        MetadataLoader loader = standIn(MetadataLoader.class, Map.of("lastAppliedOffset", call -> fetched(node)));
        SharedServer shared = standIn(SharedServer.class, Map.of("loader", call -> loader));
        LogManager logs = logs(node, config);
        ReplicaManager replicas = replicas(node, config, logs);
        return standIn(BrokerServer.class, Map.ofEntries(
            Map.entry("startup", call -> run(node::start)),
            Map.entry("shutdown", call -> run(node::stop)),
            Map.entry("awaitShutdown", call -> null),
            Map.entry("isShutdown", call -> !node.isRunning()),
            // Kafka's brokers stay in this state when they have stopped.
            Map.entry("brokerState", call -> node.isRunning() ? BrokerState.RUNNING : BrokerState.SHUTTING_DOWN),
            Map.entry("config", call -> currentConfig(node)),
            Map.entry("authorizerPlugin", call -> authorizer(node)),
            Map.entry("clusterId", call -> clusterId(node)),
            Map.entry("boundPort", call -> port(node, call.getArgument(0))),
            Map.entry("socketServer", call -> sockets),
            Map.entry("sharedServer", call -> shared),
            Map.entry("metadataCache", call -> cache),
            Map.entry("dataPlaneRequestProcessor", call -> apis),
            Map.entry("groupCoordinator", call -> groups),
            Map.entry("groupConfigManager", call -> groupConfigs),
            Map.entry("quotaManagers", call -> throttles(node)),
            Map.entry("metrics", call -> metrics(node)),
            // A start returns only when the broker is unfenced.
            Map.entry("lifecycleManager", call -> standIn(BrokerLifecycleManager.class, Map.of(
                "initialUnfenceFuture", unfenced -> CompletableFuture.completedFuture(null)))),
            Map.entry("logManager", call -> logs),
            Map.entry("replicaManager", call -> replicas)));
    }

    public static ControllerServer controller(ExternalCluster.Node node) {
        KafkaConfig config = KafkaConfig.fromProps(properties(node));
        SocketServer sockets = sockets(node);
        Controller controller = standIn(Controller.class, Map.of(
            "isActive", call -> quorum(node).leaderId() == node.id(),
            "findAllTopicIds", call -> CompletableFuture.completedFuture(topicIds(metadata(anyBroker()))),
            "findTopicIds", call -> CompletableFuture.completedFuture(found(call.getArgument(1))),
            "incrementalAlterConfigs", call -> CompletableFuture.completedFuture(
                changeConfigs(node, call.getArgument(1), call.getArgument(2)))));
        RaftLog log = standIn(RaftLog.class, Map.of("endOffset", call -> new LogOffsetMetadata(highWatermark())));
        KafkaRaftClient<?> client = standIn(KafkaRaftClient.class, Map.of("leaderAndEpoch", call -> {
            var quorum = quorum();
            return new LeaderAndEpoch(OptionalInt.of(quorum.leaderId()), quorum.leaderEpoch());
        }));
        KafkaRaftManager<?> raft = standIn(KafkaRaftManager.class, Map.of("raftLog", call -> log, "client", call -> client));
        return standIn(ControllerServer.class, Map.of(
            "startup", call -> run(node::start),
            "shutdown", call -> run(node::stop),
            "awaitShutdown", call -> null,
            "config", call -> config,
            "authorizerPlugin", call -> authorizer(node),
            "clusterId", call -> clusterId(anyBroker()),
            "socketServer", call -> sockets,
            "controller", call -> controller,
            "raftManager", call -> raft));
    }

    private static <T> T standIn(Class<T> type, Map<String, Answer<?>> answers) {
        return mock(type, withSettings().stubOnly().defaultAnswer(call -> {
            String method = call.getMethod().getName();
            if (answers.containsKey(method))
                return answers.get(method).answer(call);
            if (method.equals("toString"))
                return RETURNS_DEFAULTS.answer(call);
            if (method.contains("$default$"))  // an argument that a test in Scala leaves out
                return call.callRealMethod();
            throw new TestAbortedException("a node in a process of its own: no " + type.getSimpleName() + "." + method);
        }));
    }

    private static Object run(Runnable task) {
        task.run();
        return null;
    }

    private static KafkaConfig currentConfig(ExternalCluster.Node node) {
        Properties properties = properties(node);
        if (node.isRunning())
            properties.putAll(changed(node, ConfigResource.Type.BROKER, String.valueOf(node.id())));
        return KafkaConfig.fromProps(properties);
    }

    private static Option<Plugin<?>> authorizer(ExternalCluster.Node node) {
        if (!node.properties().containsKey("authorizer.class.name"))
            return Option.empty();
        Authorizer authorizer = standIn(Authorizer.class, Map.of(
            "acls", call -> {
                DescribeAclsResponse response = ask(node, new DescribeAclsRequest.Builder(call.getArgument(0)).build());
                return DescribeAclsResponse.aclBindings(response.acls());
            },
            "createAcls", call -> createAcls(node, call.getArgument(1)),
            "deleteAcls", call -> deleteAcls(node, call.getArgument(1))));
        return Option.apply(standIn(Plugin.class, Map.of("get", call -> authorizer)));
    }

    private static List<CompletableFuture<AclCreateResult>> createAcls(ExternalCluster.Node node, List<AclBinding> acls) {
        var wanted = new CreateAclsRequestData().setCreations(acls.stream().map(CreateAclsRequest::aclCreation).toList());
        CreateAclsResponse response = ask(node, new CreateAclsRequest.Builder(wanted).build());
        return response.results().stream()
            .map(each -> new AclCreateResult(Errors.forCode(each.errorCode()).exception()))
            .map(CompletableFuture::completedFuture).toList();
    }

    private static List<CompletableFuture<AclDeleteResult>> deleteAcls(
            ExternalCluster.Node node, List<AclBindingFilter> filters) {
        var wanted = new DeleteAclsRequestData()
            .setFilters(filters.stream().map(DeleteAclsRequest::deleteAclsFilter).toList());
        DeleteAclsResponse response = ask(node, new DeleteAclsRequest.Builder(wanted).build());
        return response.filterResults().stream()
            .map(each -> new AclDeleteResult(each.matchingAcls().stream()
                .map(acl -> new AclDeleteResult.AclBindingDeleteResult(DeleteAclsResponse.aclBinding(acl))).toList()))
            .map(CompletableFuture::completedFuture).toList();
    }

    private static Optional<GroupConfig> groupConfig(ExternalCluster.Node node, String group) {
        Map<String, String> inForce = new HashMap<>(changed(node, ConfigResource.Type.GROUP, group));
        // Only the log tells where the node's bounds cap a setting.
        Pattern.compile("group " + Pattern.quote(group) + ": (\\S+)=(\\d+) is beyond this node's bounds, so (\\d+) applies")
            .matcher(node.log()).results()
            .forEach(found -> inForce.replace(found.group(1), found.group(2), found.group(3)));
        return Optional.of(inForce).filter(changed -> !changed.isEmpty()).map(GroupConfig::new);
    }

    /** Those of the group coordinator, from the node's page for Prometheus. */
    private static Metrics metrics(ExternalCluster.Node node) {
        return standIn(Metrics.class, Map.of(
            "metricName", call -> {
                if (!"group-coordinator-metrics".equals(call.getArgument(1)))
                    throw new TestAbortedException("a node in a process of its own: no Metrics of " + call.getArgument(1));
                return new MetricName(call.getArgument(0), call.getArgument(1), "", call.getArgument(2));
            },
            "metric", call -> standIn(KafkaMetric.class, Map.of("metricValue", value -> sample(node, call.getArgument(0))))));
    }

    private static long sample(ExternalCluster.Node node, MetricName name) throws IOException {
        String labels = name.tags().entrySet().stream()
            .map(tag -> tag.getKey() + "=\"" + tag.getValue() + "\"").collect(Collectors.joining(",", "{", "} "));
        return valueOf(node, ("kafka_server_" + name.group() + "_" + name.name()).replace('-', '_') + labels);
    }

    /** Some tests read the nodes' metrics from the registry of their own JVM, and clear that afterwards. */
    public static void registerMetrics(Class<?> test) throws ReflectiveOperationException {
        String name = test.getSimpleName();
        if (name.equals("ShareConsumerTest"))
            registerMeter("ShareGroupMetrics", "ackType=Renew", ExternalCluster.Node::isBroker,
                "kafka_server_sharegroupmetrics_recordacknowledgements_total{ackType=\"Renew\"} ");
        if (name.equals("UncleanLeaderElectionTest"))
            registerMeter("ControllerStats", "UncleanLeaderElectionsPerSec", node -> !node.isBroker(),
                "kafka_controller_controllerstats_uncleanleaderelections_total ");
    }

    private static void registerMeter(String type, String shortName, Predicate<ExternalCluster.Node> hasIt, String start)
            throws ReflectiveOperationException {
        Answer<Long> total = call -> {
            long count = 0;
            for (ExternalCluster.Node node : ExternalCluster.runningNodes().filter(hasIt).toList())
                count += valueOf(node, start);
            return count;
        };
        Meter meter = standIn(Meter.class, Map.of("stop", call -> null, "processWith", call -> null, "count", total));
        var name = new com.yammer.metrics.core.MetricName("kafka.server", type, shortName);
        MetricsRegistry registry = KafkaYammerMetrics.defaultRegistry();
        registry.removeMetric(name);
        Method add = MetricsRegistry.class.getDeclaredMethod("getOrAdd", name.getClass(), Metric.class);
        add.setAccessible(true);
        add.invoke(registry, name, meter);
    }

    /** The sum of the samples that begin with `start`. There must be one. */
    private static long valueOf(ExternalCluster.Node node, String start) throws IOException {
        String address = Pattern.compile("metrics are served on (http://[^/]+)/").matcher(node.log())
            .results().findFirst().orElseThrow().group(1);
        URLConnection connection = URI.create(address + "/metrics").toURL().openConnection();
        connection.setRequestProperty("Connection", "close");  // The harness calls the thread of a kept one a leak.
        try (InputStream page = connection.getInputStream()) {
            return new String(page.readAllBytes()).lines().filter(line -> line.startsWith(start))
                .mapToLong(line -> (long) Double.parseDouble(line.substring(line.lastIndexOf(' ') + 1)))
                .reduce(Long::sum).orElseThrow();
        }
    }

    private static QuotaManagers throttles(ExternalCluster.Node node) {
        return standIn(QuotaManagers.class, Map.of(
            "leader", call -> throttle(node, QuotaConfig.LEADER_REPLICATION_THROTTLED_RATE_CONFIG),
            "follower", call -> throttle(node, QuotaConfig.FOLLOWER_REPLICATION_THROTTLED_RATE_CONFIG),
            "alterLogDirs", call -> throttle(node, QuotaConfig.REPLICA_ALTER_LOG_DIRS_IO_MAX_BYTES_PER_SECOND_CONFIG)));
    }

    private static ReplicationQuotaManager throttle(ExternalCluster.Node node, String name) {
        return standIn(ReplicationQuotaManager.class, Map.of("upperBound", call -> {
            String set = changed(node, ConfigResource.Type.BROKER, String.valueOf(node.id())).get(name);
            return set == null ? QuotaConfig.QUOTA_BYTES_PER_SECOND_DEFAULT : Long.parseLong(set);
        }));
    }

    private static Properties properties(ExternalCluster.Node node) {
        Properties properties = new Properties();
        properties.putAll(node.properties());
        return properties;
    }

    private static SocketServer sockets(ExternalCluster.Node node) {
        return standIn(SocketServer.class, Map.of(
            "config", call -> KafkaConfig.fromProps(properties(node)),
            "boundPort", call -> port(node, call.getArgument(0))));
    }

    private static int port(ExternalCluster.Node node, ListenerName listener) {
        return node.ports().get(listener.value());
    }

    @SuppressWarnings("unchecked")
    private static <T extends AbstractResponse> T ask(ExternalCluster.Node node, AbstractRequest request) {
        try {
            return (T) IntegrationTestUtils.connectAndReceive(request, node.port());
        } catch (Exception e) {
            throw new IllegalStateException(e);
        }
    }

    private static ExternalCluster.Node anyBroker() {
        return ExternalCluster.runningBrokers().findFirst().orElseThrow();
    }

    private static MetadataResponse metadata(ExternalCluster.Node node) {
        return ask(node, MetadataRequest.Builder.allTopics().build());
    }

    private static String clusterId(ExternalCluster.Node node) {
        return metadata(node).clusterId();
    }

    private static int groupVersion(ExternalCluster.Node node) {
        ApiVersionsResponse versions = ask(node, new ApiVersionsRequest.Builder().build());
        var group = versions.data().finalizedFeatures().find("group.version");
        return group == null ? 0 : group.maxVersionLevel();
    }

    /** What the quorum's leader knows of the metadata log and of those who fetch it. */
    private static DescribeQuorumResponseData.PartitionData quorum() {
        return quorum(anyBroker());
    }

    private static DescribeQuorumResponseData.PartitionData quorum(ExternalCluster.Node node) {
        TopicPartition log = new TopicPartition(Topic.CLUSTER_METADATA_TOPIC_NAME, 0);
        DescribeQuorumResponse response = ask(
            node, new DescribeQuorumRequest.Builder(DescribeQuorumRequest.singletonRequest(log)).build());
        return response.data().topics().get(0).partitions().get(0);
    }

    private static long highWatermark() {
        return quorum().highWatermark();
    }

    private static long fetched(ExternalCluster.Node node) {
        DescribeQuorumResponseData.PartitionData quorum = quorum();
        return Stream.of(quorum.currentVoters(), quorum.observers())
            .flatMap(Collection::stream)
            .filter(replica -> replica.replicaId() == node.id())
            .mapToLong(DescribeQuorumResponseData.ReplicaState::logEndOffset)
            .max().orElse(0) - 1;
    }

    private static Map<String, Uuid> topicIds(MetadataResponse metadata) {
        return metadata.topicMetadata().stream()
            .collect(Collectors.toMap(MetadataResponse.TopicMetadata::topic, MetadataResponse.TopicMetadata::topicId));
    }

    private static Map<String, ResultOrError<Uuid>> found(Collection<String> names) {
        Map<String, Uuid> ids = topicIds(metadata(anyBroker()));
        return names.stream().filter(ids::containsKey).collect(Collectors.toMap(
            name -> name, name -> new ResultOrError<>(ids.get(name))));
    }

    /** Of a controller's own, too, which clients of brokers cannot change. */
    private static Map<ConfigResource, ApiError> changeConfigs(
            ExternalCluster.Node controller,
            Map<ConfigResource, Map<String, Map.Entry<AlterConfigOp.OpType, String>>> changes,
            boolean isValidatedOnly) {
        Map<ConfigResource, Collection<AlterConfigOp>> wanted = new HashMap<>();
        changes.forEach((resource, byKey) -> wanted.put(resource, byKey.entrySet().stream()
            .map(each -> new AlterConfigOp(
                new ConfigEntry(each.getKey(), each.getValue().getValue()), each.getValue().getKey()))
            .toList()));
        IncrementalAlterConfigsResponse response =
            ask(controller, new IncrementalAlterConfigsRequest.Builder(wanted, isValidatedOnly).build());
        return IncrementalAlterConfigsResponse.fromResponseData(response.data());
    }

    /** What can be shown, with defaults. */
    private static Map<String, String> configs(ExternalCluster.Node node, ConfigResource.Type type, String name) {
        return configs(node, type, name, each -> true);
    }

    /** What was set while the node ran. */
    private static Map<String, String> changed(ExternalCluster.Node node, ConfigResource.Type type, String name) {
        Set<Byte> others = Set.of(ConfigSource.STATIC_BROKER_CONFIG.id(), ConfigSource.DEFAULT_CONFIG.id());
        return configs(node, type, name, each -> !others.contains(each.configSource()));
    }

    private static Map<String, String> configs(
            ExternalCluster.Node node,
            ConfigResource.Type type,
            String name,
            Predicate<DescribeConfigsResponseData.DescribeConfigsResourceResult> isWanted) {
        var resource = new DescribeConfigsRequestData.DescribeConfigsResource()
            .setResourceType(type.id()).setResourceName(name);
        DescribeConfigsResponse response = ask(node, new DescribeConfigsRequest.Builder(
            new DescribeConfigsRequestData().setResources(List.of(resource))).build());
        return response.data().results().get(0).configs().stream()
            .filter(each -> each.value() != null && isWanted.test(each))
            .collect(Collectors.toMap(
                DescribeConfigsResponseData.DescribeConfigsResourceResult::name,
                DescribeConfigsResponseData.DescribeConfigsResourceResult::value));
    }

    private static KRaftMetadataCache metadataCache(ExternalCluster.Node node) {
        return standIn(KRaftMetadataCache.class, Map.ofEntries(
            Map.entry("getAllTopics", call -> topicIds(metadata(node)).keySet()),
            Map.entry("topicNamesToIds", call -> topicIds(metadata(node))),
            Map.entry("getTopicId", call -> topicIds(metadata(node)).getOrDefault(call.getArgument(0), Uuid.ZERO_UUID)),
            Map.entry("numPartitions", call -> topic(node, call.getArgument(0))
                .map(topic -> topic.partitionMetadata().size())),
            Map.entry("getLeaderAndIsr", call -> known(node, call.getArgument(0), call.getArgument(1))
                .map(StandIns::leaderAndIsr)),
            Map.entry("contains", call -> contains(node, call.getArgument(0))),
            Map.entry("getPartitionLeaderEndpoint", call -> known(node, call.getArgument(0), call.getArgument(1))
                .flatMap(each -> each.leaderId)
                .map(id -> metadata(node).brokersById().get(id))),
            Map.entry("getPartitionReplicaEndpoints", call -> replicaEndpoints(node, call.getArgument(0))),
            Map.entry("getAliveBrokerNode", call -> Optional.ofNullable(
                metadata(node).brokersById().get(call.<Integer>getArgument(0)))),
            Map.entry("getAliveBrokerNodes", call -> List.copyOf(metadata(node).brokers())),
            Map.entry("hasAliveBroker", call -> metadata(node).brokersById().containsKey(call.<Integer>getArgument(0)))));
    }

    private static Map<Integer, ?> replicaEndpoints(ExternalCluster.Node node, TopicPartition partition) {
        var alive = new HashMap<>(metadata(node).brokersById());
        alive.keySet().retainAll(known(node, partition.topic(), partition.partition()).orElseThrow().replicaIds);
        return alive;
    }

    private static Optional<MetadataResponse.TopicMetadata> topic(ExternalCluster.Node node, String name) {
        return metadata(node).topicMetadata().stream().filter(topic -> topic.topic().equals(name)).findFirst();
    }

    private static Optional<MetadataResponse.PartitionMetadata> known(
            ExternalCluster.Node node, String name, int number) {
        return topic(node, name).flatMap(topic ->
            topic.partitionMetadata().stream().filter(each -> each.partition() == number).findFirst());
    }

    private static LeaderAndIsr leaderAndIsr(MetadataResponse.PartitionMetadata partition) {
        return new LeaderAndIsr(
            partition.leaderId.orElse(LeaderAndIsr.NO_LEADER), partition.leaderEpoch.orElse(LeaderAndIsr.INITIAL_LEADER_EPOCH),
            partition.inSyncReplicaIds, LeaderRecoveryState.RECOVERED, LeaderAndIsr.INITIAL_PARTITION_EPOCH);
    }

    private static boolean contains(ExternalCluster.Node node, Object topicOrPartition) {
        if (topicOrPartition instanceof TopicPartition partition)
            return topic(node, partition.topic())
                .filter(topic -> topic.partitionMetadata().size() > partition.partition())
                .isPresent();
        return topic(node, (String) topicOrPartition).isPresent();
    }

    private static LogManager logs(ExternalCluster.Node node, KafkaConfig config) {
        return standIn(LogManager.class, Map.of(
            "producerStateManagerConfig", call -> producerConfig(node),
            "liveLogDirs", call -> CollectionConverters.asScala(config.logDirs().stream().map(File::new).toList()).toSeq(),
            "cleaner", call -> standIn(LogCleaner.class, Map.of(
                "awaitCleaned", wait -> awaitCleaned(config, wait.getArgument(0), wait.getArgument(1), wait.getArgument(2)))),
            "getLog", call -> log(node, config, call.getArgument(0), call.getArgument(1))));
    }

    private static boolean awaitCleaned(KafkaConfig config, TopicPartition partition, long offset, long waitMs)
            throws Exception {
        for (long end = System.currentTimeMillis() + waitMs; System.currentTimeMillis() < end; Thread.sleep(100))
            for (String directory : config.logDirs()) {
                var cleaned = new OffsetCheckpointFile(new File(directory, "cleaner-offset-checkpoint"), null).read();
                if (cleaned.getOrDefault(partition, -1L) >= offset)
                    return true;
            }
        return false;
    }

    /** No request rolls a log. So the node stops, and finds an empty segment at the log's end when it starts. */
    private static Object roll(ExternalCluster.Node node, TopicPartition partition, File directory) throws IOException {
        long end = offset(node, partition, ListOffsetsRequest.LATEST_TIMESTAMP);
        node.stop();
        LogFileUtils.logFile(directory, end).createNewFile();
        node.start();
        return null;
    }

    private static ProducerStateManagerConfig producerConfig(ExternalCluster.Node node) {
        Map<String, String> configs = configs(node, ConfigResource.Type.BROKER, String.valueOf(node.id()));
        return new ProducerStateManagerConfig(Integer.parseInt(configs.get("producer.id.expiration.ms")), true);
    }

    private static ReplicaManager replicas(ExternalCluster.Node node, KafkaConfig config, LogManager logs) {
        return standIn(ReplicaManager.class, Map.of(
            "logManager", call -> logs,
            "metadataCache", call -> metadataCache(node),
            "localLog", call -> log(node, config, call.getArgument(0), false),
            "onlinePartition", call -> partition(node, config, call.getArgument(0))));
    }

    private static Option<Partition> partition(
            ExternalCluster.Node node, KafkaConfig config, TopicPartition partition) {
        Option<UnifiedLog> log = log(node, config, partition, false);
        if (log.isEmpty() || !node.isRunning())
            return Option.empty();
        return Option.apply(standIn(Partition.class, Map.of(
            "leaderReplicaIdOpt", call -> Option.apply(known(node, partition.topic(), partition.partition())
                .flatMap(each -> each.leaderId).orElse(null)),
            "getLeaderEpoch", call -> known(node, partition.topic(), partition.partition())
                .flatMap(each -> each.leaderEpoch).orElseThrow(),
            "leaderIdIfLocal", call -> isLeader(node, partition) ? Option.apply(node.id()) : Option.empty(),
            "leaderLogIfLocal", call -> isLeader(node, partition) ? log : Option.empty())));
    }

    private static boolean isLeader(ExternalCluster.Node node, TopicPartition partition) {
        return known(node, partition.topic(), partition.partition())
            .flatMap(each -> each.leaderId)
            .filter(leader -> leader == node.id())
            .isPresent();
    }

    /** A move to another directory ends with two renames. Between them, no directory has the log's name. */
    private static Option<UnifiedLog> log(
            ExternalCluster.Node node, KafkaConfig config, TopicPartition partition, boolean isFuture) {
        long end = System.currentTimeMillis() + 10_000;
        while (true) {
            Option<UnifiedLog> future = findLog(node, config, partition, true);
            Option<UnifiedLog> found = isFuture ? future : findLog(node, config, partition, false);
            if (found.isDefined() || future.isEmpty() || System.currentTimeMillis() > end)
                return found;
            LockSupport.parkNanos(10_000_000);
        }
    }

    private static Option<UnifiedLog> findLog(
            ExternalCluster.Node node, KafkaConfig config, TopicPartition partition, boolean isFuture) {
        Predicate<String> isIt = isFuture
            ? name -> name.startsWith(partition + ".") && name.endsWith(LogFileUtils.FUTURE_DIR_SUFFIX)
            : partition.toString()::equals;
        return Option.apply(config.logDirs().stream()
            .flatMap(directory -> Arrays.stream(Objects.requireNonNull(new File(directory).listFiles())))
            .filter(directory -> isIt.test(directory.getName()))
            .map(directory -> log(node, partition, directory))
            .findFirst().orElse(null));
    }

    private static UnifiedLog log(ExternalCluster.Node node, TopicPartition partition, File directory) {
        ProducerStateManager producers = standIn(ProducerStateManager.class, Map.of(
            "activeProducers", call -> activeProducers(node, partition)));
        return standIn(UnifiedLog.class, Map.ofEntries(
            Map.entry("dir", call -> directory),
            Map.entry("roll", call -> roll(node, partition, directory)),
            Map.entry("parentDir", call -> directory.getParent()),
            Map.entry("partitionMetadataFile", call -> Optional.of(PartitionMetadataFile.newFile(directory))
                .filter(File::exists).map(file -> new PartitionMetadataFile(file, null))),
            Map.entry("config", call -> new LogConfig(configs(node, ConfigResource.Type.TOPIC, partition.topic()))),
            Map.entry("logSegments", call -> segments(directory)),
            Map.entry("numberOfSegments", call -> segments(directory).size()),
            Map.entry("logStartOffset", call -> offset(node, partition, ListOffsetsRequest.EARLIEST_TIMESTAMP)),
            Map.entry("logEndOffset", call -> offset(node, partition, ListOffsetsRequest.LATEST_TIMESTAMP)),
            Map.entry("highWatermark", call -> replicaHighWatermark(node, partition)),
            Map.entry("producerStateManager", call -> producers)));
    }

    private static List<LogSegment> segments(File directory) {
        return Arrays.stream(Objects.requireNonNull(directory.listFiles()))
            .filter(file -> file.getName().endsWith(LogFileUtils.LOG_FILE_SUFFIX))
            .map(file -> standIn(LogSegment.class, Map.of(
                "size", call -> (int) file.length(),
                "read", call -> read(FileRecords.open(file, false), call.getArgument(0), call.getArgument(1)),
                "log", call -> FileRecords.open(file, false))))
            .toList();
    }

    private static FetchDataInfo read(FileRecords segment, long offset, int maxBytes) throws IOException {
        var start = segment.searchForOffsetFromPosition(offset, 0);
        return start == null ? null : new FetchDataInfo(
            new org.apache.kafka.storage.internals.log.LogOffsetMetadata(offset), segment.slice(start.position, maxBytes));
    }

    /** A follower, too, responds to a consumer's fetch with its own high watermark. Version 12 still names topics. */
    private static long replicaHighWatermark(ExternalCluster.Node node, TopicPartition partition) {
        long start = offset(node, partition, ListOffsetsRequest.EARLIEST_TIMESTAMP);
        var wanted = new FetchRequest.PartitionData(Uuid.ZERO_UUID, start, -1, 1, Optional.empty());
        FetchResponse response = ask(node, FetchRequest.Builder.forConsumer((short) 12, 0, 0, Map.of(partition, wanted)).build());
        return response.data().responses().get(0).partitions().get(0).highWatermark();
    }

    private static Map<Long, ProducerStateEntry> activeProducers(ExternalCluster.Node node, TopicPartition partition) {
        var request = new DescribeProducersRequest.Builder(new DescribeProducersRequestData());
        request.addTopic(partition.topic()).partitionIndexes().add(partition.partition());
        DescribeProducersResponse response = ask(node, request.build());
        return response.data().topics().get(0).partitions().get(0).activeProducers().stream().collect(Collectors.toMap(
            DescribeProducersResponseData.ProducerState::producerId,
            each -> new ProducerStateEntry(
                each.producerId(), (short) each.producerEpoch(), each.coordinatorEpoch(), each.lastTimestamp(),
                each.currentTxnStartOffset() < 0 ? OptionalLong.empty() : OptionalLong.of(each.currentTxnStartOffset()))));
    }

    /** As tools for debugging ask: a follower answers too, and what is not committed counts. */
    private static long offset(ExternalCluster.Node node, TopicPartition partition, long timestamp) {
        var wanted = new ListOffsetsPartition().setPartitionIndex(partition.partition()).setTimestamp(timestamp);
        ListOffsetsResponse response = ask(node, ListOffsetsRequest.Builder
            .forReplica(ApiKeys.LIST_OFFSETS.latestVersion(), ListOffsetsRequest.DEBUGGING_REPLICA_ID)
            .setTargetTimes(ListOffsetsRequest.toListOffsetsTopics(Map.of(partition, wanted)))
            .build());
        return response.topics().get(0).partitions().get(0).offset();
    }
}
