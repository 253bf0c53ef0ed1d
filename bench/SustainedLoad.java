import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.stream.LongStream;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/**
 * The jobs of BenchClient for `bench.synced_writes`. Each runs for a given time, so that a slow server takes no longer
 * than a fast one. Records have keys, and clients have their defaults.
 */
final class SustainedLoad {
    private static final int SMALL_BYTES = 300;
    private static final int BULK_BYTES = 500;
    private static final int RECORDS_PER_TRANSACTION = 10;

    private final String bootstrap;
    private final String topic;
    private final double seconds;
    private final AtomicReference<Exception> failure = new AtomicReference<>();

    private SustainedLoad(String bootstrap, String topic, double seconds) {
        this.bootstrap = bootstrap;
        this.topic = topic;
        this.seconds = seconds;
    }

    /** `words` are the name of the load, the topic, the seconds, and the load's own arguments. */
    static String run(String bootstrap, String[] words) throws Exception {
        var load = new SustainedLoad(bootstrap, words[1], Double.parseDouble(words[2]));
        String figures = switch (words[0]) {
            case "steady" -> load.sendSteadily(Integer.parseInt(words[3]), Double.parseDouble(words[4]));
            case "steady until" ->
                load.sendSteadily(Integer.parseInt(words[3]), 0, () -> Files.exists(Path.of(words[4])));
            case "commits beside" -> load.commitBesideLoad(Integer.parseInt(words[3]), words[4]);
            case "bulk" -> load.sendInBulk(Long.parseLong(words[3]));
            case "beside bulk" -> load.sendBesideBulk(Integer.parseInt(words[3]), words[4]);
            case "single" -> load.sendOneByOne();
            case "commits" -> load.repeatConcurrently(Integer.parseInt(words[3]), load::commit);
            case "transactions" -> load.repeatConcurrently(Integer.parseInt(words[3]), load::transact);
            default -> throw new IllegalArgumentException(words[0]);
        };
        if (load.failure.get() != null)
            throw load.failure.get();
        return figures;
    }

    private ProducerRecord<byte[], byte[]> record(long number, int size) {
        byte[] key = Long.toString(number).getBytes(StandardCharsets.US_ASCII);
        return new ProducerRecord<>(topic, key, BenchClient.payloads(size)[0]);
    }

    /** Has the producer's connection and id before the measurement begins. */
    private KafkaProducer<byte[], byte[]> connect(Map<String, String> settings) throws Exception {
        var producer = BenchClient.producer(bootstrap, settings);
        producer.send(record(0, SMALL_BYTES)).get();
        return producer;
    }

    private void noteFailure(Exception error) {
        if (error != null)
            failure.compareAndSet(null, error);
    }

    private String sendSteadily(int rate, double leadSeconds) throws Exception {
        return sendSteadily(rate, leadSeconds, () -> false);
    }

    /**
     * A record's latency counts from when it was due, so that a producer that blocks hides nothing. The records of
     * the first `leadSeconds` come in addition, and are not measured. `isOver` can end the load early.
     */
    private String sendSteadily(int rate, double leadSeconds, BooleanSupplier isOver) throws Exception {
        int skipped = (int) (rate * leadSeconds);
        long[] latenciesNs = new long[skipped + (int) Math.ceil(rate * seconds)];
        try (var producer = connect(Map.of())) {
            long beganNs = System.nanoTime();
            int count = 0;
            while (count < latenciesNs.length) {
                int number = count++;
                // Waking up for each record would take CPU time from the server.
                long dueMs = number * 1000L / rate;
                long dueNs = beganNs + dueMs * 1_000_000;
                while (System.nanoTime() < dueNs)
                    LockSupport.parkNanos(dueNs - System.nanoTime());
                producer.send(record(number, SMALL_BYTES), (metadata, error) -> {
                    latenciesNs[number] = System.nanoTime() - dueNs;
                    noteFailure(error);
                });
                if (count % 100 == 0 && isOver.getAsBoolean())
                    break;
            }
            producer.flush();
            long[] measured = Arrays.copyOfRange(latenciesNs, skipped, count);
            return describe(measured, BenchClient.secondsSince(beganNs) - leadSeconds);
        }
    }

    private String sendInBulk(long bytesMax) throws Exception {
        try (var producer = connect(Map.of())) {
            long beganNs = System.nanoTime();
            long count = 0;
            while (count * BULK_BYTES < bytesMax && BenchClient.secondsSince(beganNs) < seconds)
                producer.send(record(count++, BULK_BYTES), (metadata, error) -> noteFailure(error));
            producer.flush();
            return "\tbytes=" + count * BULK_BYTES + "\tbytes_seconds=" + BenchClient.secondsSince(beganNs);
        }
    }

    private String sendBesideBulk(int rate, String bulkTopic) throws Exception {
        var bulk = new SustainedLoad(bootstrap, bulkTopic, seconds);
        BenchClient.payloads(SMALL_BYTES);  // The cache of payloads is not safe for threads.
        BenchClient.payloads(BULK_BYTES);
        try (var thread = Executors.newSingleThreadExecutor()) {
            Future<String> inBulk = thread.submit(() -> bulk.sendInBulk(Long.MAX_VALUE));
            String figures = sendSteadily(rate, 0) + inBulk.get();
            noteFailure(bulk.failure.get());
            return figures;
        }
    }

    private String commitBesideLoad(int rate, String committedTopic) throws Exception {
        var commits = new SustainedLoad(bootstrap, committedTopic, seconds);
        try (var thread = Executors.newSingleThreadExecutor()) {
            Future<long[]> latenciesNs = thread.submit(() -> commits.commit(0));
            sendSteadily(rate, 0);
            return describe(latenciesNs.get(), seconds);
        }
    }

    private String sendOneByOne() throws Exception {
        try (var producer = connect(Map.of("linger.ms", "0"))) {
            return describe(repeat(number -> producer.send(record(number, SMALL_BYTES)).get()), seconds);
        }
    }

    private long[] commit(int client) throws Exception {
        try (var consumer = BenchClient.consumer(bootstrap, topic, true, Map.of("group.id", "group" + client))) {
            return repeat(number -> {
                Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
                for (TopicPartition partition : consumer.assignment())
                    offsets.put(partition, new OffsetAndMetadata(number));
                consumer.commitSync(offsets);
            });
        }
    }

    private long[] transact(int client) throws Exception {
        try (var producer = BenchClient.producer(bootstrap, Map.of("transactional.id", "producer" + client))) {
            producer.initTransactions();
            return repeat(number -> {
                producer.beginTransaction();
                for (int each = 0; each < RECORDS_PER_TRANSACTION; each++)
                    producer.send(record(number * RECORDS_PER_TRANSACTION + each, SMALL_BYTES));
                producer.commitTransaction();
            });
        }
    }

    private interface Step {
        void run(long number) throws Exception;
    }

    private interface Client {
        long[] run(int number) throws Exception;
    }

    /** Returns the time of each step. An additional first step, which finds the coordinator, is not measured. */
    private long[] repeat(Step step) throws Exception {
        step.run(0);
        var latenciesNs = LongStream.builder();
        long beganNs = System.nanoTime();
        long number = 1;
        do {
            long beforeNs = System.nanoTime();
            step.run(number++);
            latenciesNs.add(System.nanoTime() - beforeNs);
        } while (BenchClient.secondsSince(beganNs) < seconds);
        return latenciesNs.build().toArray();
    }

    private String repeatConcurrently(int count, Client client) throws Exception {
        BenchClient.payloads(SMALL_BYTES);  // The cache of payloads is not safe for threads.
        List<Callable<long[]>> clients = new ArrayList<>();
        for (int each = 0; each < count; each++) {
            int number = each;
            clients.add(() -> client.run(number));
        }
        var latenciesNs = LongStream.builder();
        try (var threads = Executors.newFixedThreadPool(count)) {
            for (Future<long[]> done : threads.invokeAll(clients))
                Arrays.stream(done.get()).forEach(latenciesNs);
        }
        return describe(latenciesNs.build().toArray(), seconds);
    }

    private static String describe(long[] latenciesNs, double seconds) {
        Arrays.sort(latenciesNs);
        int count = latenciesNs.length;
        return "\tcount=" + count + "\tseconds=" + seconds
            + "\tp50_ms=" + latenciesNs[count / 2] / 1e6
            + "\tp99_ms=" + latenciesNs[(int) (count * 0.99)] / 1e6
            + "\tmax_ms=" + latenciesNs[count - 1] / 1e6;
    }
}
