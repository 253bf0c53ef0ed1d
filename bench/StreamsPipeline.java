import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/**
 * A Kafka Streams application with exactly_once_v2 that counts events per user. Each event passes through a repartition
 * topic, updates a store with a changelog, and yields one result. The record cache is off, so that every event can be
 * timed and counted. All other settings are the defaults, including a commit every 100 ms.
 *
 * An event has 100 bytes. It begins with the time at which it was due, its user, and room for the count.
 */
class StreamsPipeline {
    private static final int PARTITIONS = 6;
    private static final String THREADS = "2";
    private static final int EVENT_BYTES = 100, USER_POSITION = 8, COUNT_POSITION = 12;
    private static final int USERS = 1000;

    private final String source;
    private final KafkaStreams streams;
    private final KafkaProducer<byte[], byte[]> producer;
    private final KafkaConsumer<byte[], byte[]> consumer;
    private final long[] counts = new long[USERS];

    /** Returns when the application runs. The names of its topics begin with its own. */
    StreamsPipeline(String bootstrap, String application, short replicas) throws Exception {
        source = application + "-events";
        String target = application + "-counts";
        BenchClient.create(bootstrap, source, PARTITIONS, replicas);
        BenchClient.create(bootstrap, target, PARTITIONS, replicas);
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(source, Consumed.with(Serdes.ByteArray(), Serdes.ByteArray()))
            .groupBy((key, event) -> ByteBuffer.wrap(event).getInt(USER_POSITION),
                     Grouped.with(Serdes.Integer(), Serdes.ByteArray()))
            .aggregate(() -> new byte[EVENT_BYTES], (user, event, previous) -> withNextCount(event, previous),
                       Materialized.with(Serdes.Integer(), Serdes.ByteArray()))
            .toStream()
            .to(target, Produced.with(Serdes.Integer(), Serdes.ByteArray()));
        streams = new KafkaStreams(builder.build(), settings(bootstrap, application, replicas));
        CountDownLatch running = new CountDownLatch(1);
        streams.setStateListener((state, before) -> {
            if (state == KafkaStreams.State.RUNNING)
                running.countDown();
        });
        streams.start();
        if (!running.await(BenchClient.DEADLINE_S, TimeUnit.SECONDS))
            throw new Exception("Streams is " + streams.state());
        producer = BenchClient.producer(bootstrap, Map.of());
        consumer = BenchClient.consumer(bootstrap, target, true, Map.of("isolation.level", "read_committed"));
    }

    private static byte[] withNextCount(byte[] event, byte[] previous) {
        long count = ByteBuffer.wrap(previous).getLong(COUNT_POSITION) + 1;
        return ByteBuffer.wrap(event.clone()).putLong(COUNT_POSITION, count).array();
    }

    private static Properties settings(String bootstrap, String application, short replicas) throws Exception {
        Properties settings = new Properties();
        settings.put("application.id", application);
        settings.put("bootstrap.servers", bootstrap);
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("replication.factor", Short.toString(replicas));
        settings.put("num.stream.threads", THREADS);
        settings.put("statestore.cache.max.bytes", "0");
        settings.put("state.dir", Files.createTempDirectory(application).toString());
        return settings;
    }

    /** Sends events at a fixed rate. The latency of one runs from the time at which it was due until its result is read. */
    String run(int events, int perSecond) throws Exception {
        FutureTask<long[]> reading = new FutureTask<>(() -> readResults(events));
        new Thread(reading).start();
        byte[][] payloads = BenchClient.payloads(EVENT_BYTES);
        long interval = 1_000_000_000L / perSecond, due = System.nanoTime() + interval;
        for (int i = 0; i < events; i++, due += interval) {
            for (long left = due - System.nanoTime(); left > 0; left = due - System.nanoTime())
                LockSupport.parkNanos(left);
            byte[] event = ByteBuffer.wrap(payloads[i % payloads.length].clone()).putLong(due).putInt(i % USERS).array();
            BenchClient.send(producer, source, event);
        }
        long[] latencies = reading.get();
        Arrays.sort(latencies);
        return "\tp50_ms=" + latencies[events / 2] / 1e6 + "\tp99_ms=" + latencies[events * 99 / 100] / 1e6;
    }

    /** Fails unless the count of each user rises by exactly one with each result. */
    private long[] readResults(int events) throws Exception {
        long[] latencies = new long[events];
        long began = System.nanoTime();
        for (int seen = 0; seen < events; ) {
            for (ConsumerRecord<byte[], byte[]> each : consumer.poll(Duration.ofMillis(100))) {
                ByteBuffer result = ByteBuffer.wrap(each.value());
                int user = result.getInt(USER_POSITION);
                if (result.getLong(COUNT_POSITION) != ++counts[user] || seen == events)
                    throw new Exception("an event of user " + user + " was not counted exactly once");
                latencies[seen++] = System.nanoTime() - result.getLong(0);
            }
            if (BenchClient.secondsSince(began) > BenchClient.DEADLINE_S)
                throw new Exception("only " + seen + " of " + events + " events have a result");
        }
        return latencies;
    }

    String close() {
        consumer.close();
        producer.close();
        streams.close();
        streams.cleanUp();
        return "";
    }
}
