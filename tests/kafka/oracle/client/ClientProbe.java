import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.Metric;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** ACTION TOPIC KEY=VALUE...: prints the outcome of an action of Java's client, or the name of its exception. */
public class ClientProbe {
    public static void main(String[] arguments) throws Exception {
        Properties properties = new Properties();
        for (String pair : List.of(arguments).subList(2, arguments.length)) {
            String[] parts = pair.split("=", 2);
            (parts[0].startsWith("javax.") ? System.getProperties() : properties).setProperty(parts[0], parts[1]);
        }
        try {
            if (arguments[0].equals("produce")) {
                produce(arguments[1], properties);
            } else {
                consume(arguments[0], new TopicPartition(arguments[1], 0), properties);
            }
        } catch (KafkaException error) {
            System.out.println(error.getClass().getSimpleName());
        } finally {
            System.getProperties().keySet().removeIf(key -> key.toString().startsWith("javax.net.ssl."));
        }
    }

    /** Writes each word of the standard input as key and value, one after the other. */
    static void produce(String topic, Properties properties) throws Exception {
        try (var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer())) {
            for (String word : new String(System.in.readAllBytes(), "UTF-8").split(" ")) {
                var written = producer.send(new ProducerRecord<>(topic, word, word)).get();
                System.out.println(written.partition() + ":" + written.offset());
            }
            System.out.println("retries:" + metric(producer.metrics(), "record-retry-total"));
        }
    }

    static void consume(String action, TopicPartition partition, Properties properties) {
        try (var consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(Set.of(partition));
            switch (action) {
                case "position" -> System.out.println(consumer.position(partition));
                case "first" -> System.out.println(first(consumer));
                case "commit" -> {
                    first(consumer);
                    consumer.commitSync();
                }
                case "reauthenticate" -> {
                    while (metric(consumer.metrics(), "successful-reauthentication-total") < 2) {
                        consumer.endOffsets(Set.of(partition));
                        consumer.poll(Duration.ofMillis(100));
                    }
                    System.out.println("failed:" + metric(consumer.metrics(), "failed-reauthentication-total"));
                }
                default -> throw new IllegalArgumentException(action);
            }
        }
    }

    static long first(KafkaConsumer<String, String> consumer) {
        return consumer.poll(Duration.ofSeconds(60)).iterator().next().offset();
    }

    static long metric(Map<MetricName, ? extends Metric> metrics, String name) {
        return metrics.entrySet().stream()
            .filter(each -> each.getKey().name().equals(name) && each.getKey().tags().size() == 1)
            .mapToLong(each -> ((Number) each.getValue().metricValue()).longValue())
            .sum();
    }
}
