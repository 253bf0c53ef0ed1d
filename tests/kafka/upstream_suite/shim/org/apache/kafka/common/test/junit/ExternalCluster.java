package org.apache.kafka.common.test.junit;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.Writer;
import java.util.Arrays;
import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.stream.Collectors;
import java.util.stream.Stream;

import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.kafka.common.config.types.Password;

/**
 * The nodes, each in a process of its own: this JVM starts tests/kafka/upstream_suite/host.py and talks to it. The host's command
 * comes with the property external.host. One cluster at a time; it is gone when the next is formed, or this JVM ends.
 */
public final class ExternalCluster {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final Map<Integer, Node> NODES = new ConcurrentSkipListMap<>();
    private static final Set<Integer> RUNNING = ConcurrentHashMap.newKeySet();
    private static Process host;

    private ExternalCluster() {}

    /** A node with the properties that it has: those of the test, with ports and directories of its own. */
    public record Node(int id, Map<String, String> properties) {
        boolean isBroker() {
            return properties.get("process.roles").contains("broker");
        }

        /** By the names of the listeners. */
        Map<String, Integer> ports() {
            return Arrays.stream(properties.get("listeners").split(",")).collect(Collectors.toMap(
                listener -> listener.substring(0, listener.indexOf(':')),
                listener -> Integer.parseInt(listener.substring(listener.lastIndexOf(':') + 1))));
        }

        /** Of a listener that is not the controller's, if there is one. On CLIENT a test may have taken all rights. */
        public int port() {
            if (ports().containsKey("HARNESS"))
                return ports().get("HARNESS");
            return ports().entrySet().stream()
                .min(Map.Entry.comparingByKey(Comparator.comparing(List.of("CLIENT", "CONTROLLER")::indexOf)))
                .orElseThrow().getValue();
        }

        boolean isRunning() {
            return RUNNING.contains(id);
        }

        void start() {
            ExternalCluster.start(List.of(id));
        }

        /** Since its last start. */
        String log() {
            return ask(Map.of("do", "log", "node", id)).get("text").asText();
        }

        void stop() {
            if (RUNNING.remove(id))
                ask(Map.of("do", "stop", "node", id));
        }
    }

    /** A new cluster with these nodes, none of which is started; a node that is both is a combined one. */
    public static Map<Integer, Node> form(
            Map<Integer, Map<String, String>> controllers,
            Map<Integer, Map<String, String>> brokers,
            Map<String, Short> features,
            boolean isStatic) {
        NODES.clear();
        RUNNING.clear();
        return nodes(ask(Map.of(
            "do", "form", "controllers", controllers, "brokers", brokers, "features", features, "is_static", isStatic)));
    }

    /** A further broker, which is not started. */
    public static Node add(int id, Map<?, ?> properties) {
        return nodes(ask(Map.of("do", "add", "node", id, "properties", textual(properties)))).get(id);
    }

    public static Map<String, String> textual(Map<?, ?> properties) {
        return properties.entrySet().stream().collect(Collectors.toMap(
            each -> each.getKey().toString(), each -> text(each.getValue())));
    }

    private static String text(Object value) {
        if (value instanceof Collection<?> values)
            return values.stream().map(Object::toString).collect(Collectors.joining(","));
        return value instanceof Password password ? password.value() : value.toString();
    }

    public static void start(Collection<Integer> ids) {
        ask(Map.of("do", "start", "nodes", ids));
        RUNNING.addAll(ids);
    }

    static Stream<Node> runningNodes() {
        return NODES.values().stream().filter(Node::isRunning);
    }

    static Stream<Node> runningBrokers() {
        return runningNodes().filter(Node::isBroker);
    }

    public static void end() {
        RUNNING.clear();
        ask(Map.of("do", "end"));
    }

    private static Map<Integer, Node> nodes(JsonNode answer) {
        Map<Integer, Node> nodes = new TreeMap<>();
        JSON.convertValue(answer, new TypeReference<Map<Integer, Map<String, String>>>() {})
            .forEach((id, properties) -> nodes.put(id, new Node(id, properties)));
        NODES.putAll(nodes);
        return nodes;
    }

    private static synchronized JsonNode ask(Map<String, Object> request) {
        try {
            if (host == null)
                host = new ProcessBuilder(System.getProperty("external.host"))
                    .redirectError(ProcessBuilder.Redirect.INHERIT)
                    .start();
            Writer questions = host.outputWriter();
            questions.write(JSON.writeValueAsString(request) + "\n");
            questions.flush();
            BufferedReader answers = host.inputReader();
            JsonNode answer = JSON.readTree(answers.readLine());
            if (answer.has("error"))
                throw new IllegalStateException(answer.get("error").asText());
            return answer;
        } catch (IOException e) {
            throw new IllegalStateException(e);
        }
    }
}
