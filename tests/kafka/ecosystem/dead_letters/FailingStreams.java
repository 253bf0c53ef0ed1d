import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.LogAndContinueProcessingExceptionHandler;
import org.apache.kafka.streams.kstream.Consumed;

/** Fails on every record of `orders`, and writes it to `orders-dlt` in a transaction. Its argument is the bootstrap server. */
public class FailingStreams {
    public static void main(String[] arguments) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", arguments[0]);
        settings.put("state.dir", System.getProperty("java.io.tmpdir") + "/state");
        settings.put("application.id", "billing");
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("errors.dead.letter.queue.topic.name", "orders-dlt");
        settings.put("processing.exception.handler", LogAndContinueProcessingExceptionHandler.class);
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream("orders", Consumed.with(Serdes.String(), Serdes.String())).foreach((key, value) -> {
            throw new ArithmeticException("no total");
        });
        new KafkaStreams(builder.build(), settings).start();
    }
}
