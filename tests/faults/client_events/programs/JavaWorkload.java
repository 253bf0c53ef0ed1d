import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A configurable producer and consumer on the Java client. ../comparison/workload.py describes the input and output. */
public class JavaWorkload {
    static final Map<String, String> options = new HashMap<>();

    public static void main(String[] arguments) {
        for (var each : arguments) options.put(each.split("=")[0], each.split("=")[1]);
        var settings = sharedSettings();
        settings.put("delivery.timeout.ms", 3 * number("timeout_ms"));
        if (number("batch_bytes") > 0) settings.putAll(Map.of("batch.size", number("batch_bytes"), "linger.ms", 100));
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        System.out.println("ready");
        for (var input = new Scanner(System.in); input.hasNext(); ) {
            if (input.next().equals("consume")) {
                new Thread(JavaWorkload::consume).start();
                continue;
            }
            String topic = input.next(), key = input.next();
            var record = new ProducerRecord<>(topic, 0, key, key + " ".repeat(input.nextInt()));
            try {
                producer.send(record, (metadata, error) -> JavaApplication.report(key, error));
            } catch (KafkaException error) {
                JavaApplication.report(key, error);
            }
        }
        System.exit(0);
    }

    static int number(String option) {
        return Integer.parseInt(options.get(option));
    }

    static Map<String, Object> sharedSettings() {
        return new HashMap<>(Map.of(
            "bootstrap.servers", options.get("bootstrap"), "client.id", options.get("topic"),
            "request.timeout.ms", number("timeout_ms"), "metadata.max.age.ms", number("refresh_ms")));
    }

    static void consume() {
        var topic = options.get("topic");
        var settings = sharedSettings();
        settings.putAll(Map.of("auto.offset.reset", "earliest", "max.poll.records", number("poll_records")));
        settings.put("isolation.level", options.get("isolation"));
        if (number("assigns") == 0) settings.put("group.id", topic);
        if (number("fetch_bytes") > 0) {
            settings.putAll(Map.of("max.partition.fetch.bytes", number("fetch_bytes"), "receive.buffer.bytes", -1));
            settings.put("fetch.min.bytes", number("fetch_min_bytes"));
        }
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            var partitions = IntStream.range(0, number("partitions")).mapToObj(each -> new TopicPartition(topic, each));
            if (number("assigns") == 0) consumer.subscribe(List.of(topic));
            else consumer.assign(partitions.toList());
            for (int pauses = number("pauses"); ; ) {
                var records = consumer.poll(Duration.ofSeconds(1));
                if (records.isEmpty()) continue;
                var line = new StringBuilder("polled");
                for (var record : records) line.append(' ').append(record.key());
                System.out.println(line);
                if (pauses-- > 0) Thread.sleep(number("pause_ms"));
            }
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
        } finally {
            System.out.println("ended consumer");
        }
    }
}
