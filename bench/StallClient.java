import java.io.BufferedReader;
import java.io.FileReader;
import java.io.InputStreamReader;
import java.io.PrintWriter;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;

/**
 * A stock producer and a stock consumer of Apache Kafka that run while nodes are killed, and know how long they stood
 * still. The producer's settings are the defaults, which are acks=all with idempotence; the consumer is of a group.
 * An optional argument names a file with further settings for both.
 *
 * Reads jobs from standard input, one a line, words separated by tabs, and answers each with a line: "ok" and name=value
 * pairs, or "error" and a reason. Values are numbers in rising order; the time is that of this process alone.
 *
 *   controller BOOTSTRAP                  which node leads the quorum
 *   begin BOOTSTRAP TOPIC INTERVAL_MS     starts both; answers when they run
 *   mark                                  stalls count from now on
 *   probe                                 what is sent from now on is looked for
 *   look                                  the longest stalls since the mark, in seconds, one that lasts among them, and
 *                                         whether anything sent since the probe has been acknowledged, and consumed
 *   end REGISTER                          stops; writes a line "value offset" for each acknowledged record
 */
public class StallClient {
    private static final long DEADLINE_S = 180;
    private static final long WARM_UP_MS = 500;

    private static final Properties GIVEN = new Properties();
    private static String bootstrap;
    private static KafkaProducer<byte[], byte[]> producer;
    private static Thread sender;
    private static Thread reader;
    private static volatile boolean isSending;
    private static volatile boolean isReading;
    private static final Map<Long, Long> ACKNOWLEDGED = new ConcurrentHashMap<>();
    private static final Map<Long, Boolean> CONSUMED = new ConcurrentHashMap<>();
    private static final AtomicLong FAILED = new AtomicLong();
    private static volatile long next;
    private static volatile long firstProbed;
    private static volatile String failure = "";
    private static Gaps produced = new Gaps();
    private static Gaps consumed = new Gaps();

    /** The longest time between two events in a row. */
    private static class Gaps {
        private long last = System.nanoTime();
        private long longest;
        private long newest = -1;

        synchronized void event(long value) {
            long now = System.nanoTime();
            longest = Math.max(longest, now - last);
            last = now;
            newest = Math.max(newest, value);
        }

        synchronized void mark() {
            longest = 0;
        }

        synchronized double longestS() {
            return Math.max(longest, System.nanoTime() - last) / 1e9;
        }

        synchronized long newest() {
            return newest;
        }
    }

    public static void main(String[] arguments) throws Exception {
        if (arguments.length > 0)
            try (FileReader file = new FileReader(arguments[0], StandardCharsets.UTF_8)) {
                GIVEN.load(file);
            }
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String answer;
            try {
                answer = "ok" + perform(line.split("\t"));
            } catch (Throwable thrown) {
                answer = "error\t" + thrown.toString().replace('\n', ' ');
            }
            System.out.println(answer);
        }
        System.exit(0);
    }

    private static String perform(String[] words) throws Exception {
        switch (words[0]) {
            case "controller": return controller(words[1]);
            case "begin": return begin(words[1], words[2], Long.parseLong(words[3]));
            case "mark": return mark();
            case "probe": return probe();
            case "look": return look();
            case "end": return end(words[1]);
            default: throw new IllegalArgumentException(words[0]);
        }
    }

    private static Properties settings() {
        Properties settings = new Properties();
        settings.putAll(GIVEN);
        settings.put("bootstrap.servers", bootstrap);
        return settings;
    }

    private static String controller(String servers) throws Exception {
        bootstrap = servers;
        try (Admin admin = Admin.create(settings())) {
            return "\tid=" + admin.describeMetadataQuorum().quorumInfo().get(DEADLINE_S, TimeUnit.SECONDS).leaderId();
        }
    }

    private static String begin(String servers, String topic, long intervalMs) throws Exception {
        bootstrap = servers;
        ACKNOWLEDGED.clear();
        CONSUMED.clear();
        FAILED.set(0);
        failure = "";
        next = 0;
        produced = new Gaps();
        consumed = new Gaps();
        Properties settings = settings();
        settings.put("key.serializer", "org.apache.kafka.common.serialization.ByteArraySerializer");
        settings.put("value.serializer", "org.apache.kafka.common.serialization.ByteArraySerializer");
        producer = new KafkaProducer<>(settings);
        isSending = true;
        isReading = true;
        reader = new Thread(() -> read(topic));
        reader.start();
        sender = new Thread(() -> send(topic, intervalMs));
        sender.start();
        return until(WARM_UP_MS / intervalMs);
    }

    /** Until so many more records were acknowledged and consumed. */
    private static String until(long count) throws Exception {
        long target = next + count, began = System.nanoTime();
        while (produced.newest() < target || consumed.newest() < target) {
            if (System.nanoTime() - began > DEADLINE_S * 1_000_000_000L)
                throw new Exception("neither or only one gets on: " + produced.newest() + " " + consumed.newest()
                    + " of " + target + " " + failure);
            Thread.sleep(10);
        }
        return "";
    }

    private static void send(String topic, long intervalMs) {
        long due = System.nanoTime();
        while (isSending) {
            for (long left = due - System.nanoTime(); left > 0; left = due - System.nanoTime())
                LockSupport.parkNanos(left);
            due += intervalMs * 1_000_000;
            long value = next;
            next = value + 1;
            producer.send(new ProducerRecord<>(topic, Long.toString(value).getBytes(StandardCharsets.US_ASCII)),
                (metadata, thrown) -> {
                    if (thrown == null) {
                        ACKNOWLEDGED.put(value, metadata.offset());
                        produced.event(value);
                    } else {
                        failure = thrown.toString();
                        FAILED.incrementAndGet();
                    }
                });
        }
    }

    private static void read(String topic) {
        Properties settings = settings();
        settings.put("key.deserializer", "org.apache.kafka.common.serialization.ByteArrayDeserializer");
        settings.put("value.deserializer", "org.apache.kafka.common.serialization.ByteArrayDeserializer");
        settings.put("group.id", topic);
        settings.put("auto.offset.reset", "earliest");
        try (KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(settings)) {
            consumer.subscribe(List.of(topic));
            while (isReading)
                for (ConsumerRecord<byte[], byte[]> each : consumer.poll(Duration.ofMillis(100))) {
                    long value = Long.parseLong(new String(each.value(), StandardCharsets.US_ASCII));
                    CONSUMED.put(value, true);
                    consumed.event(value);
                }
        } catch (Throwable thrown) {
            failure = thrown.toString();
        }
    }

    private static String mark() {
        produced.mark();
        consumed.mark();
        return "";
    }

    private static String probe() {
        firstProbed = next;
        return "";
    }

    private static String look() {
        return "\tproducer=" + produced.longestS() + "\tconsumer=" + consumed.longestS()
            + "\tacknowledged=" + (produced.newest() >= firstProbed ? 1 : 0)
            + "\tconsumed=" + (consumed.newest() >= firstProbed ? 1 : 0);
    }

    private static String end(String register) throws Exception {
        isSending = false;
        sender.join();
        producer.close();
        long began = System.nanoTime();
        while (!CONSUMED.keySet().containsAll(ACKNOWLEDGED.keySet())
            && System.nanoTime() - began < DEADLINE_S * 1_000_000_000L)
            Thread.sleep(20);
        long unseen = ACKNOWLEDGED.keySet().stream().filter(value -> !CONSUMED.containsKey(value)).count();
        isReading = false;
        reader.join();
        try (PrintWriter out = new PrintWriter(register, StandardCharsets.US_ASCII)) {
            ACKNOWLEDGED.forEach((value, offset) -> out.println(value + " " + offset));
        }
        return "\tfailed=" + FAILED.get() + "\tunseen=" + unseen;
    }
}
