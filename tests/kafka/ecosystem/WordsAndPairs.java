import java.io.FileReader;
import java.io.Reader;
import java.time.Duration;
import java.util.Arrays;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KafkaStreams.State;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.StreamJoined;

/**
 * An application of Kafka Streams as users write them: it counts the words of `lines` into `counts`, and joins `left`
 * with `right` into `pairs`, by key and within a window. Its argument is a file with the settings of Streams and
 * `window.ms`. It ends when it is told to, or with code 1 when Streams gave up.
 *
 * Compiles with Kafka Streams 3.6 and 4.3.
 */
public class WordsAndPairs {
    private static final Duration GRACE = Duration.ofDays(1);

    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        try (Reader reader = new FileReader(arguments[0])) {
            settings.load(reader);
        }
        StreamsBuilder builder = new StreamsBuilder();
        countWords(builder);
        joinPairs(builder, Duration.ofMillis(Long.parseLong((String) settings.remove("window.ms"))));
        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        CountDownLatch ended = new CountDownLatch(1);
        streams.setStateListener((state, before) -> {
            System.out.println("state " + state);
            if (state == State.ERROR || state == State.NOT_RUNNING)
                ended.countDown();
        });
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(Duration.ofSeconds(60))));
        streams.start();
        ended.await();
        if (streams.state() == State.ERROR)
            System.exit(1);
    }

    private static void countWords(StreamsBuilder builder) {
        builder.stream("lines", Consumed.with(Serdes.String(), Serdes.String()))
            .flatMapValues(line -> Arrays.asList(line.split(" ")))
            .groupBy((key, word) -> word, Grouped.with("words", Serdes.String(), Serdes.String()))
            .count()
            .toStream()
            .to("counts", Produced.with(Serdes.String(), Serdes.Long()));
    }

    /** The key of what is on the left stands in front of its value, so it goes through a repartition topic. */
    private static void joinPairs(StreamsBuilder builder, Duration window) {
        KStream<String, String> right = builder.stream("right", Consumed.with(Serdes.String(), Serdes.String()));
        builder.stream("left", Consumed.with(Serdes.String(), Serdes.String()))
            .selectKey((key, value) -> value.substring(0, value.indexOf(' ')))
            .join(right, (one, other) -> one + "|" + other, JoinWindows.ofTimeDifferenceAndGrace(window, GRACE),
                  StreamJoined.with(Serdes.String(), Serdes.String(), Serdes.String()))
            .to("pairs", Produced.with(Serdes.String(), Serdes.String()));
    }
}
