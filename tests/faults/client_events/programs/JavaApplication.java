import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A producer and a group consumer on the Java client. ../application.py describes the input and output. */
public class JavaApplication {
    public static void main(String[] arguments) {
        var topics = List.of(arguments).subList(2, arguments.length);
        new Thread(() -> consume(arguments[0], arguments[1], topics)).start();
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0]);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        for (var input = new Scanner(System.in); input.hasNext(); ) {
            String topic = input.next(), value = input.next();
            try {
                producer.send(new ProducerRecord<>(topic, value, value), (metadata, error) -> report(value, error));
            } catch (KafkaException error) {
                report(value, error);
            }
        }
        System.exit(0);
    }

    static void report(String value, Exception error) {
        if (error != null) System.err.println("producer: " + error);
        System.out.println((error == null ? "acknowledged " : "rejected ") + value);
    }

    static void consume(String bootstrap, String group, List<String> topics) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "group.id", group);
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(topics);
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) System.out.println("read " + record.value());
            }
        } finally {
            System.out.println("ended consumer");
        }
    }
}
