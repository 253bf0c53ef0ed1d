package org.apache.kafka.common.test.junit;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.JaasUtils;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.api.TestKitDefaults;
import org.apache.kafka.common.test.api.Type;
import org.apache.kafka.server.common.MetadataVersion;
import org.apache.kafka.server.fault.FaultHandlerException;
import org.apache.kafka.test.TestUtils;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.Extension;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;
import org.opentest4j.TestAbortedException;

/**
 * Stands, earlier on the class path, in the place of the class of this name in Kafka's harness: the cluster that a test
 * asks for consists of nodes in processes of their own.
 */
public class RaftClusterInvocationContext implements TestTemplateInvocationContext {
    private final String name;
    private final ClusterConfig config;
    private final boolean isCombined;

    public RaftClusterInvocationContext(String name, ClusterConfig config, boolean isCombined) {
        this.name = name;
        this.config = config;
        this.isCombined = isCombined;
    }

    /** As in Kafka's class: the table of outcomes goes by it. */
    @Override
    public String getDisplayName(int index) {
        String kind = isCombined ? "Combined" : "Isolated";
        return String.format("%s [%d] Type=Raft-%s, %s", name, index, kind, String.join(",", config.displayTags()));
    }

    @Override
    public List<Extension> getAdditionalExtensions() {
        Cluster cluster = new Cluster(config, isCombined);
        return List.of(
            (BeforeEachCallback) context -> {
                if (isCombined && config.clusterTypes().contains(Type.KRAFT))
                    throw new TestAbortedException("it runs with nodes apart");
                if (config.isAutoStart())
                    cluster.start();
                StandIns.registerMetrics(context.getRequiredTestClass());
            },
            (AfterTestExecutionCallback) context -> cluster.stop(),
            new ClusterInstanceParameterResolver(cluster));
    }

    private static final class Cluster implements ClusterInstance {
        private final ClusterConfig config;
        private final boolean isCombined;
        private final Map<Integer, KafkaBroker> brokers = new TreeMap<>();
        private final Map<Integer, ControllerServer> controllers = new TreeMap<>();
        private boolean isStarted;
        private boolean isStopped;

        Cluster(ClusterConfig config, boolean isCombined) {
            this.config = config;
            this.isCombined = isCombined;
        }

        @Override
        public void start() {
            if (isStarted)
                return;
            isStarted = true;
            int first = isCombined ? 0 : TestKitDefaults.CONTROLLER_ID_OFFSET;
            Map<Integer, Map<String, String>> ofBrokers = ids(0, config.numBrokers());
            Map<Integer, Map<String, String>> ofControllers = ids(first, config.numControllers());
            ofBrokers.forEach((id, properties) -> properties.putAll(listenersAndDirectories(ofControllers.containsKey(id))));
            Map<Integer, ExternalCluster.Node> nodes =
                ExternalCluster.form(ofControllers, ofBrokers, features(), !config.standalone());
            ofControllers.keySet().forEach(id -> controllers.put(id, StandIns.controller(nodes.get(id))));
            ofBrokers.keySet().forEach(id -> brokers.put(id, StandIns.broker(nodes.get(id))));
            ExternalCluster.start(nodes.keySet());
        }

        private Map<Integer, Map<String, String>> ids(int first, int count) {
            return IntStream.range(first, first + count).boxed().collect(Collectors.toMap(id -> id, id -> {
                Map<String, String> properties = new HashMap<>(saslDefaults());
                properties.putAll(config.serverProperties());
                properties.putAll(config.perServerOverrideProperties().getOrDefault(id, Map.of()));
                return properties;
            }));
        }

        /** The users and the authorizer that Kafka's harness gives to a cluster with SASL. */
        private Map<String, String> saslDefaults() {
            if (config.brokerSecurityProtocol() != SecurityProtocol.SASL_PLAINTEXT)
                return Map.of();
            String login = String.format(
                "%s required username=\"%2$s\" password=\"%3$s\" user_%2$s=\"%3$s\" user_%4$s=\"%5$s\";",
                PlainLoginModule.class.getName(), JaasUtils.KAFKA_PLAIN_ADMIN, JaasUtils.KAFKA_PLAIN_ADMIN_PASSWORD,
                JaasUtils.KAFKA_PLAIN_USER1, JaasUtils.KAFKA_PLAIN_USER1_PASSWORD);
            return Map.of(
                config.brokerListenerName().saslMechanismConfigPrefix("PLAIN") + "sasl.jaas.config", login,
                "sasl.enabled.mechanisms", "PLAIN",
                "sasl.mechanism.inter.broker.protocol", "PLAIN",
                "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                // The controllers' listener has no authentication here.
                "super.users", "User:" + JaasUtils.KAFKA_PLAIN_ADMIN + ";User:ANONYMOUS");
        }

        private Map<String, String> listenersAndDirectories(boolean isController) {
            String directories = IntStream.range(0, config.numDisksPerBroker())
                .mapToObj(disk -> TestUtils.tempDirectory().getAbsolutePath())
                .collect(Collectors.joining(","));
            String own = config.brokerListenerName().value();
            String security = config.brokerSecurityProtocol().name;
            Map<String, String> properties = new HashMap<>(Map.of(
                "log.dirs", directories,
                "listeners", own + "://localhost:0" + (isController ? ",CONTROLLER://localhost:0" : ""),
                "inter.broker.listener.name", own,
                "listener.security.protocol.map", own + ":" + security + ",CONTROLLER:PLAINTEXT"));
            properties.keySet().removeAll(config.serverProperties().keySet());
            return properties;
        }

        /** Those that the test names; the others are at the levels that the nodes choose. */
        private Map<String, Short> features() {
            Map<String, Short> levels = new HashMap<>();
            config.features().forEach((feature, level) -> levels.put(feature.featureName(), level));
            if (config.metadataVersion() != MetadataVersion.latestTesting())
                levels.put(MetadataVersion.FEATURE_NAME, config.metadataVersion().featureLevel());
            return levels;
        }

        @Override
        public boolean started() {
            return isStarted;
        }

        @Override
        public void stop() {
            isStopped = true;
            ExternalCluster.end();
        }

        @Override
        public boolean stopped() {
            return isStopped;
        }

        @Override
        public Type type() {
            return isCombined ? Type.CO_KRAFT : Type.KRAFT;
        }

        @Override
        public ClusterConfig config() {
            return config;
        }

        @Override
        public Map<Integer, KafkaBroker> brokers() {
            return brokers;
        }

        @Override
        public Map<Integer, ControllerServer> controllers() {
            return controllers;
        }

        @Override
        public Set<Integer> controllerIds() {
            return controllers.keySet();
        }

        @Override
        public ListenerName clientListener() {
            return config.brokerListenerName();
        }

        @Override
        public ListenerName controllerListenerName() {
            return config.controllerListenerName();
        }

        @Override
        public String bootstrapServers() {
            return addresses(brokerBoundPorts());
        }

        @Override
        public String bootstrapControllers() {
            return addresses(controllerBoundPorts());
        }

        private static String addresses(List<Integer> ports) {
            return ports.stream().map(port -> "localhost:" + port).collect(Collectors.joining(","));
        }

        @Override
        public String clusterId() {
            return brokers.values().iterator().next().clusterId();
        }

        /** A node that fails ends, and the test sees that. */
        @Override
        public Optional<FaultHandlerException> firstFatalException() {
            return Optional.empty();
        }

        @Override
        public Optional<FaultHandlerException> firstNonFatalException() {
            return Optional.empty();
        }

        /** A node that has started is ready. */
        @Override
        public void waitForReadyBrokers() {}

        @Override
        public void shutdownBroker(int id) {
            brokers.get(id).shutdown();
        }

        @Override
        public void startBroker(int id) {
            brokers.get(id).startup();
        }
    }
}
