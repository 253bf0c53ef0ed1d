import java.time.Duration;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Consumers on the Java client that start at given offsets. ../aged/readers.py describes the arguments and output. */
public class JavaReader {
    public static void main(String[] arguments) throws Exception {
        for (var each : List.of(arguments).subList(1, arguments.length)) {
            new Thread(() -> consume(arguments[0], List.of(each.split(",")))).start();
        }
        System.in.readAllBytes();
        System.exit(0);
    }

    static String hex(byte[] bytes) {
        return bytes == null ? "" : HexFormat.of().formatHex(bytes);
    }

    static void consume(String bootstrap, List<String> fields) {
        var name = fields.get(0);
        var settings = new HashMap<String, Object>(Map.of(
            "bootstrap.servers", bootstrap, "client.id", name, "isolation.level", fields.get(1),
            "max.partition.fetch.bytes", fields.get(2)));
        var starts = new HashMap<TopicPartition, Long>();
        for (var each : fields.subList(3, fields.size())) {
            starts.put(new TopicPartition(each.split("=")[0], 0), Long.parseLong(each.split("=")[1]));
        }
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(starts.keySet());
            starts.forEach(consumer::seek);
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    var content = hex(record.key()) + ":" + hex(record.value());
                    System.out.println("read " + name + " " + record.topic() + " " + record.offset() + " " + content);
                }
            }
        } finally {
            System.out.println("ended " + name);
        }
    }
}
