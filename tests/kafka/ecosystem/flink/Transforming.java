import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.Properties;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.KafkaSinkBuilder;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.Collector;
import org.apache.kafka.clients.consumer.ConsumerRecord;

/**
 * Reads a topic, writes every value in capitals and under its key to another one, exactly once, until it is killed.
 *
 * Arguments are NAME=VALUE: those that begin with "kafka." are for the clients, "sink." for the sink's producers,
 * "flink." for Flink, and the others are SOURCE, TARGET, GROUP and NAMING.
 */
public class Transforming {
    private static final int PARALLELISM = 2;

    private static final class KeyAndValue implements KafkaRecordDeserializationSchema<Tuple2<String, String>> {
        @Override
        public void deserialize(ConsumerRecord<byte[], byte[]> read, Collector<Tuple2<String, String>> out)
            throws IOException {
            out.collect(Tuple2.of(text(read.key()), text(read.value())));
        }

        @Override
        public TypeInformation<Tuple2<String, String>> getProducedType() {
            return Types.TUPLE(Types.STRING, Types.STRING);
        }
    }

    /** Flink 2 wants to know the type, which a lambda does not tell. */
    private static final class Field implements SerializationSchema<Tuple2<String, String>> {
        private final int number;

        Field(int number) {
            this.number = number;
        }

        @Override
        public byte[] serialize(Tuple2<String, String> each) {
            return each.<String>getField(number).getBytes(StandardCharsets.UTF_8);
        }
    }

    public static void main(String[] arguments) throws Exception {
        Properties given = new Properties();
        for (String each : arguments) {
            int split = each.indexOf('=');
            given.setProperty(each.substring(0, split), each.substring(split + 1));
        }
        Configuration configuration = new Configuration();
        under("flink.", given).forEach((name, value) -> configuration.setString((String) name, (String) value));
        StreamExecutionEnvironment job =
            StreamExecutionEnvironment.createLocalEnvironment(PARALLELISM, configuration);
        KafkaSource<Tuple2<String, String>> source = KafkaSource.<Tuple2<String, String>>builder()
            .setProperties(under("kafka.", given))
            .setTopics(given.getProperty("SOURCE"))
            .setGroupId(given.getProperty("GROUP"))
            .setStartingOffsets(OffsetsInitializer.earliest())
            .setDeserializer(new KeyAndValue())
            .build();
        job.fromSource(source, WatermarkStrategy.noWatermarks(), "source")
            .map(each -> Tuple2.of(each.f0, each.f1.toUpperCase()))
            .returns(Types.TUPLE(Types.STRING, Types.STRING))
            .sinkTo(sink(given));
        job.execute("transforming");
    }

    private static KafkaSink<Tuple2<String, String>> sink(Properties given) throws Exception {
        KafkaSinkBuilder<Tuple2<String, String>> builder = KafkaSink.<Tuple2<String, String>>builder()
            .setKafkaProducerConfig(under("kafka.", given))
            .setKafkaProducerConfig(under("sink.", given))
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix(given.getProperty("GROUP"))
            .setRecordSerializer(KafkaRecordSerializationSchema.<Tuple2<String, String>>builder()
                .setTopic(given.getProperty("TARGET"))
                .setKeySerializationSchema(new Field(0))
                .setValueSerializationSchema(new Field(1))
                .build());
        String naming = given.getProperty("NAMING");
        if (naming != null)
            chooseNaming(builder, naming);
        return builder.build();
    }

    /** Connectors before 4.0 have no choice, nor the class. */
    @SuppressWarnings({"unchecked", "rawtypes"})
    private static void chooseNaming(KafkaSinkBuilder<?> builder, String naming) throws Exception {
        Class strategy = Class.forName("org.apache.flink.connector.kafka.sink.TransactionNamingStrategy");
        builder.getClass().getMethod("setTransactionNamingStrategy", strategy)
            .invoke(builder, Enum.valueOf(strategy, naming));
    }

    private static Properties under(String prefix, Properties given) {
        Properties found = new Properties();
        for (Map.Entry<Object, Object> each : given.entrySet()) {
            String name = (String) each.getKey();
            if (name.startsWith(prefix))
                found.setProperty(name.substring(prefix.length()), (String) each.getValue());
        }
        return found;
    }

    private static String text(byte[] bytes) {
        return new String(bytes, StandardCharsets.UTF_8);
    }
}
