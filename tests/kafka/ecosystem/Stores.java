import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.FileReader;
import java.io.IOException;
import java.io.Reader;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KafkaStreams.State;
import org.apache.kafka.streams.StoreQueryParameters;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.InvalidStateStoreException;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KGroupedStream;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.QueryableStoreTypes;
import org.apache.kafka.streams.state.WindowStore;

/**
 * An application of Kafka Streams that keeps in stores what it has read from `updates`: the latest value of each key,
 * how many there were, and how many in each window. It copies each update to `seen`. Whoever asks 127.0.0.1 at
 * `http.port` gets the entries of its stores, a line each, or 503 while they are not complete. The other settings are
 * `window.ms`, `retention.ms` of the windows, and those of Streams.
 */
public class Stores {
    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        try (Reader reader = new FileReader(arguments[0])) {
            settings.load(reader);
        }
        int port = Integer.parseInt((String) settings.remove("http.port"));
        Duration window = Duration.ofMillis(Long.parseLong((String) settings.remove("window.ms")));
        Duration retention = Duration.ofMillis(Long.parseLong((String) settings.remove("retention.ms")));
        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> updates = builder.stream("updates", Consumed.with(Serdes.String(), Serdes.String()));
        updates.toTable(Materialized.<String, String, KeyValueStore<Bytes, byte[]>>as("latest")
            .withKeySerde(Serdes.String()).withValueSerde(Serdes.String()));
        KGroupedStream<String, String> grouped = updates.groupByKey(Grouped.with(Serdes.String(), Serdes.String()));
        grouped.count(Materialized.as("counts"));
        grouped.windowedBy(TimeWindows.ofSizeAndGrace(window, retention.minus(window)))
            .count(Materialized.<String, Long, WindowStore<Bytes, byte[]>>as("windows").withRetention(retention));
        updates.to("seen", Produced.with(Serdes.String(), Serdes.String()));

        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        CountDownLatch ended = new CountDownLatch(1);
        streams.setStateListener((state, before) -> {
            System.out.println("state " + state);
            if (state == State.ERROR || state == State.NOT_RUNNING)
                ended.countDown();
        });
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(Duration.ofSeconds(60))));
        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", port), 0);
        server.createContext("/", exchange -> answer(exchange, streams));
        server.start();
        streams.start();
        ended.await();
        System.exit(streams.state() == State.ERROR ? 1 : 0);
    }

    private static void answer(HttpExchange exchange, KafkaStreams streams) throws IOException {
        int status = 200;
        String text;
        try {
            text = entries(streams);
        } catch (InvalidStateStoreException | IllegalStateException e) {
            status = 503;
            text = e.toString();
        }
        byte[] body = text.getBytes(StandardCharsets.UTF_8);
        exchange.sendResponseHeaders(status, body.length == 0 ? -1 : body.length);
        exchange.getResponseBody().write(body);
        exchange.close();
    }

    private static String entries(KafkaStreams streams) {
        StringBuilder lines = new StringBuilder();
        for (String name : new String[] {"latest", "counts"}) {
            var store = streams.store(StoreQueryParameters.fromNameAndType(name, QueryableStoreTypes.keyValueStore()));
            try (var all = store.all()) {
                all.forEachRemaining(each -> lines.append(name + " " + each.key + " " + each.value + "\n"));
            }
        }
        var store = streams.store(StoreQueryParameters.fromNameAndType("windows", QueryableStoreTypes.windowStore()));
        try (var all = store.all()) {
            all.forEachRemaining(each -> lines.append(
                "windows " + each.key.key() + "@" + each.key.window().start() + " " + each.value + "\n"));
        }
        return lines.toString();
    }
}
