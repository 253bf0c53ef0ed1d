import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.utils.Utils;

/** The clients of bench/distance. Each line of input is a job: its name, a file of settings, a topic and an amount. */
public class DistantClient {
    static final byte[] VALUE = new byte[10_000];
    static final int GIVE_UP_S = 15;
    static final Map<String, String> LARGE_BATCHES = Map.of("batch.size", "1000000", "buffer.memory", "12000000");

    final Properties settings;
    final String topic;

    DistantClient(Properties settings, String topic) {
        this.settings = settings;
        this.topic = topic;
    }

    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split("\t");
            try {
                var client = new DistantClient(Utils.loadProps(words[1]), words[2]);
                System.out.println("ok\tvalue=" + client.run(words[0], Double.parseDouble(words[3])));
            } catch (Exception error) {
                System.out.println("failed\t" + error);
            }
        }
    }

    double run(String job, double amount) throws Exception {
        return switch (job) {
            case "fill" -> fill(amount);
            case "first record" -> awaitFirstRecord();
            case "read" -> read(amount);
            case "write" -> write(amount);
            case "single writes" -> writeSingly(amount);
            case "transactions" -> transact(amount);
            default -> throw new IllegalArgumentException(job);
        };
    }

    static double seconds() {
        return System.nanoTime() / 1e9;
    }

    /** Counts MB/s from the end of one response to the end of a later one, after TCP's slow start. */
    static class Rate {
        static final double SLOW_START_S = 1.5, PAUSE_S = 0.02;
        final double duration, created = seconds();
        double first, last, start, end;
        long records, recordsAtStart, recordsAtEnd;

        Rate(double duration) {
            this.duration = duration;
        }

        synchronized void add(int count) {
            if (count == 0) return;
            double now = seconds();
            if (records == 0) first = now;
            else if (now - last > PAUSE_S && last < first + SLOW_START_S) {
                start = last;
                recordsAtStart = records;
            } else if (now - last > PAUSE_S) {
                end = last;
                recordsAtEnd = records;
            }
            records += count;
            last = now;
        }

        synchronized boolean isDone() {
            return seconds() > (records == 0 ? created + GIVE_UP_S : first + duration);
        }

        synchronized double result() {
            return end == 0 ? 0 : (recordsAtEnd - recordsAtStart) * VALUE.length / 1e6 / (end - start);
        }
    }

    KafkaProducer<byte[], byte[]> producer(Map<String, String> more) {
        settings.putAll(more);
        return new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    }

    KafkaConsumer<byte[], byte[]> consumer() {
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        List<TopicPartition> partitions = new ArrayList<>();
        for (var each : consumer.partitionsFor(topic)) partitions.add(new TopicPartition(topic, each.partition()));
        consumer.assign(partitions);
        for (var each : partitions) consumer.seek(each, 0);
        return consumer;
    }

    double fill(double megabytes) {
        try (var producer = producer(Map.of("batch.size", "100000"))) {
            int partitions = producer.partitionsFor(topic).size();
            for (int number = 0; number < megabytes * 1e6 / VALUE.length; number++)
                producer.send(new ProducerRecord<>(topic, number % partitions, null, VALUE));
        }
        return megabytes;
    }

    double awaitFirstRecord() {
        var consumer = consumer();
        double start = seconds();
        consumer.poll(Duration.ofSeconds(GIVE_UP_S));
        double waited = seconds() - start;
        consumer.close(Duration.ZERO);
        return waited;
    }

    double read(double duration) {
        var consumer = consumer();
        var rate = new Rate(duration);
        while (!rate.isDone()) rate.add(consumer.poll(Duration.ofMillis(50)).count());
        consumer.close(Duration.ZERO);
        return rate.result();
    }

    double write(double duration) {
        var producer = producer(LARGE_BATCHES);
        var rate = new Rate(duration);
        while (!rate.isDone())
            producer.send(new ProducerRecord<>(topic, VALUE), (written, error) -> rate.add(error == null ? 1 : 0));
        producer.close(Duration.ZERO);
        return rate.result();
    }

    /** A write that takes longer than the whole job counts with that time. */
    double writeSingly(double duration) throws Exception {
        var producer = producer(Map.of("linger.ms", "0"));
        try {
            producer.partitionsFor(topic);
            var record = new ProducerRecord<byte[], byte[]>(topic, new byte[100]);
            return medianMs(duration, () -> producer.send(record).get((long) duration, TimeUnit.SECONDS));
        } catch (TimeoutException error) {
            return duration * 1000;
        } finally {
            producer.close(Duration.ZERO);
        }
    }

    double transact(double duration) throws Exception {
        try (var producer = producer(Map.of("linger.ms", "0", "transactional.id", topic))) {
            producer.initTransactions();
            return medianMs(duration, () -> {
                producer.beginTransaction();
                for (var each : producer.partitionsFor(topic))
                    producer.send(new ProducerRecord<>(topic, each.partition(), null, new byte[100]));
                producer.commitTransaction();
                return null;
            });
        }
    }

    static double medianMs(double duration, Callable<?> action) throws Exception {
        List<Double> times = new ArrayList<>();
        for (double end = seconds() + duration; seconds() < end; ) {
            double start = seconds();
            action.call();
            times.add(1000 * (seconds() - start));
        }
        return times.stream().sorted().toList().get(times.size() / 2);
    }
}
