import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The properties that Java's clients take, as lines of kind, name and value: each with its default and its extremes. */
public class ClientFacts {
    private static final List<String> NUMBERS = List.of("-1", "0", "1", "1000", "100000000", "2147483647");

    public static void main(String[] arguments) {
        Map.of("producer", ProducerConfig.configDef(), "consumer", ConsumerConfig.configDef()).forEach((kind, table) ->
            table.configKeys().values().forEach(key -> values(key).forEach(value -> {
                if (isTaken(kind, key.name, value)) {
                    System.out.println(String.join("\t", kind, key.name, value));
                }
            })));
    }

    private static Set<String> values(ConfigDef.ConfigKey key) {
        Set<String> values = new LinkedHashSet<>();
        if (key.hasDefault() && key.defaultValue != null) {
            values.add(ConfigDef.convertToString(key.defaultValue, key.type));
        }
        switch (key.type) {
            case BOOLEAN -> values.addAll(List.of("true", "false"));
            case INT, SHORT -> values.addAll(NUMBERS);
            case LONG -> {
                values.addAll(NUMBERS);
                values.add(Long.toString(Long.MAX_VALUE));
            }
            default -> { }
        }
        return values;
    }

    private static boolean isTaken(String kind, String name, String value) {
        Properties properties = new Properties();
        properties.put("bootstrap.servers", "127.0.0.1:1");
        properties.put("key.serializer", ByteArraySerializer.class.getName());
        properties.put("value.serializer", ByteArraySerializer.class.getName());
        properties.put("key.deserializer", ByteArrayDeserializer.class.getName());
        properties.put("value.deserializer", ByteArrayDeserializer.class.getName());
        properties.put(name, value);
        try {
            Object config = kind.equals("producer") ? new ProducerConfig(properties) : new ConsumerConfig(properties);
            return config != null;
        } catch (RuntimeException refusal) {
            return false;
        }
    }
}
