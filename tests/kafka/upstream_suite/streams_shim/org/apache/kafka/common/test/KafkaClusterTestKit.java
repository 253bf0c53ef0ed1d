package org.apache.kafka.common.test;

import java.util.HashMap;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Collectors;
import kafka.server.BrokerServer;
import org.apache.kafka.common.test.junit.ExternalCluster;
import org.apache.kafka.common.test.junit.StandIns;

/**
 * Replaces the class of this name for the tests of Kafka Streams, whose EmbeddedKafkaCluster builds on it. The nodes run
 * in processes of their own.
 */
public class KafkaClusterTestKit implements AutoCloseable {
    private final Builder wanted;
    private Map<Integer, ExternalCluster.Node> nodes = Map.of();

    private KafkaClusterTestKit(Builder wanted) {
        this.wanted = wanted;
    }

    public static class Builder {
        private final TestKitNodes nodes;
        private final Map<String, String> properties = new HashMap<>();

        public Builder(TestKitNodes nodes) {
            this.nodes = nodes;
        }

        public Builder setConfigProp(String key, Object value) {
            properties.put(key, value.toString());
            return this;
        }

        public KafkaClusterTestKit build() {
            return new KafkaClusterTestKit(this);
        }
    }

    public MockFaultHandler nonFatalFaultHandler() {
        return new MockFaultHandler("unused");
    }

    public void format() {
        nodes = ExternalCluster.form(
            propertiesOf(wanted.nodes.controllerNodes()), propertiesOf(wanted.nodes.brokerNodes()), Map.of(), true);
    }

    private Map<Integer, Map<String, String>> propertiesOf(Map<Integer, TestKitNode> some) {
        return some.values().stream().collect(Collectors.toMap(TestKitNode::id, node -> {
            Map<String, String> properties = new HashMap<>(wanted.properties);
            properties.putAll(node.propertyOverrides());
            return properties;
        }));
    }

    public void startup() {
        ExternalCluster.start(nodes.keySet());
    }

    /** The nodes are ready when startup returns. */
    public void waitForReadyBrokers() {}

    public Map<Integer, BrokerServer> brokers() {
        Map<Integer, BrokerServer> brokers = new TreeMap<>();
        wanted.nodes.brokerNodes().keySet().forEach(id -> brokers.put(id, StandIns.broker(nodes.get(id))));
        return brokers;
    }

    public String bootstrapServers() {
        return wanted.nodes.brokerNodes().keySet().stream()
            .map(id -> "localhost:" + nodes.get(id).port())
            .collect(Collectors.joining(","));
    }

    @Override
    public void close() {
        ExternalCluster.end();
    }
}
