import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.Set;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** client.py once more, with Kafka's own client: arguments, what it does and what it says are the same. */
public class TransactionalClient {
    private static final String TOPIC = "t";
    private static final String COPIES = "copies";
    private static final int SENDS_MAX = 3;
    private static final double ABORTED_SHARE = 0.2;
    private static final long PAUSE_MS = 10;
    private static final int[] TIMEOUTS_MS = {120_000, 2_000};

    private static volatile boolean ending;

    private final int life;
    private final int partitions;
    private final Random draw;
    private final KafkaProducer<String, String> producer;
    private final KafkaConsumer<String, String> consumer;
    private Map<TopicPartition, Long> positions = new HashMap<>();
    private int count;

    private TransactionalClient(String[] given) {
        life = Integer.parseInt(given[2]);
        partitions = Integer.parseInt(given[3]);
        draw = new Random(life);
        Properties common = new Properties();
        common.put("bootstrap.servers", given[0]);
        common.put("client.id", given[1]);
        Properties producing = new Properties();
        producing.putAll(common);
        producing.put("transactional.id", given[1]);
        producing.put("transaction.timeout.ms", TIMEOUTS_MS[life % 2]);
        producer = new KafkaProducer<>(producing, new StringSerializer(), new StringSerializer());
        untilDone(producer::initTransactions);
        Properties consuming = new Properties();
        consuming.putAll(common);
        consuming.put("group.id", given[1]);
        consuming.put("enable.auto.commit", false);
        consuming.put("isolation.level", "read_committed");
        consuming.put("auto.offset.reset", "none");
        consuming.put("max.poll.records", 5);
        consumer = new KafkaConsumer<>(consuming, new StringDeserializer(), new StringDeserializer());
        Set<TopicPartition> owned = new HashSet<>();
        for (String each : given[4].split(","))
            owned.add(new TopicPartition(TOPIC, Integer.parseInt(each)));
        consumer.assign(owned);
        consumer.committed(owned).forEach((place, committed) -> {
            positions.put(place, committed == null ? 0 : committed.offset());
            consumer.seek(place, positions.get(place));
        });
        say("ready");
    }

    public static void main(String[] given) throws Exception {
        Thread main = Thread.currentThread();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            ending = true;
            try {
                main.join();
            } catch (InterruptedException impossible) {
                throw new IllegalStateException(impossible);
            }
        }));
        try {
            TransactionalClient client = new TransactionalClient(given);
            while (!ending) {
                client.transaction();
                Thread.sleep(PAUSE_MS);
            }
        } catch (KafkaException failure) {
            say("gone " + failure.getClass().getSimpleName());
            if (!ending)
                Runtime.getRuntime().halt(1);
        }
    }

    private static synchronized void say(String line) {
        System.out.println(line);
    }

    private static void untilDone(Runnable end) {
        while (true) {
            try {
                end.run();
                return;
            } catch (TimeoutException again) {
                // Its answer is still to come.
            }
        }
    }

    private void transaction() {
        Map<TopicPartition, Long> before = new HashMap<>(positions);
        say("begin");
        producer.beginTransaction();
        try {
            work();
            if (draw.nextDouble() >= ABORTED_SHARE) {
                say("ending");
                untilDone(producer::commitTransaction);
                say("ok");
                return;
            }
        } catch (org.apache.kafka.clients.consumer.InvalidOffsetException gone) {
            throw gone;
        } catch (KafkaException abortable) {
            // If it is not, aborting says so.
        }
        untilDone(producer::abortTransaction);
        positions = before;
        positions.forEach(consumer::seek);
        say("fail");
    }

    private void work() {
        sendSome();
        Map<TopicPartition, OffsetAndMetadata> read = new HashMap<>();
        for (ConsumerRecord<String, String> each : consumer.poll(Duration.ofMillis(50))) {
            say("read " + each.partition() + " " + each.offset() + " " + each.value());
            TopicPartition place = new TopicPartition(TOPIC, each.partition());
            positions.put(place, each.offset() + 1);
            read.put(place, new OffsetAndMetadata(each.offset() + 1));
            send(COPIES, each.partition(), " " + each.value());
        }
        if (!read.isEmpty())
            producer.sendOffsetsToTransaction(read, consumer.groupMetadata());
        sendSome();
        producer.flush();
    }

    private void sendSome() {
        for (int left = draw.nextInt(SENDS_MAX); left > 0; left--)
            send(TOPIC, draw.nextInt(partitions), "");
    }

    private void send(String topic, int partition, String copied) {
        String value = String.valueOf(life * 1_000_000L + ++count);
        String words = topic + " " + partition + " " + value;
        say("send " + words);
        producer.send(new ProducerRecord<>(topic, partition, null, value + copied), (placed, failure) -> {
            if (failure == null)
                say("sent " + words + " " + placed.offset());
        });
    }
}
