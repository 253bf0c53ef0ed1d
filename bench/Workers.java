import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;

/** The members of a share group, each on a thread of its own, which work off the records that a topic has. */
class Workers {
    private final AtomicLong accepted = new AtomicLong();
    private final AtomicLong beganNs = new AtomicLong();
    private final AtomicLong endedNs = new AtomicLong();
    private final AtomicLong failures = new AtomicLong();
    private final Properties settings = new Properties();
    private final String topic;
    private final long records;
    private final int releaseEvery;
    private final int slowEvery;

    /**
     * The first delivery of one record in `releaseEvery` is released. One record in `slowEvery` takes its worker as long
     * as the others need for nine tenths of the way to the next one. With 0 there are no such records.
     */
    Workers(String bootstrap, String topic, String group, long records, int releaseEvery, int slowEvery,
            Map<String, String> properties) {
        this.topic = topic;
        this.records = records;
        this.releaseEvery = releaseEvery;
        this.slowEvery = slowEvery;
        settings.put("bootstrap.servers", bootstrap);
        settings.put("group.id", group);
        settings.put("key.deserializer", "org.apache.kafka.common.serialization.ByteArrayDeserializer");
        settings.put("value.deserializer", "org.apache.kafka.common.serialization.ByteArrayDeserializer");
        settings.put("share.acknowledgement.mode", releaseEvery > 0 ? "explicit" : "implicit");
        settings.putAll(properties);
    }

    /** The time runs from the first record to the last. Each record must be accepted exactly once. */
    String run(int count) throws Exception {
        ExecutorService threads = Executors.newFixedThreadPool(count);
        try {
            List<Callable<Void>> workers = new ArrayList<>();
            for (int i = 0; i < count; i++)
                workers.add(this::work);
            for (Future<Void> worker : threads.invokeAll(workers, BenchClient.DEADLINE_S, TimeUnit.SECONDS))
                worker.get();
        } finally {
            threads.shutdownNow();
        }
        if (accepted.get() != records || failures.get() > 0)
            throw new IllegalStateException(accepted + " of " + records + " accepted, " + failures + " failures");
        return "\tseconds=" + (endedNs.get() - beganNs.get()) / 1e9;
    }

    private Void work() throws InterruptedException {
        try (KafkaShareConsumer<byte[], byte[]> consumer = new KafkaShareConsumer<>(settings)) {
            consumer.setAcknowledgementCommitCallback((offsets, failure) -> failures.addAndGet(failure == null ? 0 : 1));
            consumer.subscribe(List.of(topic));
            while (accepted.get() < records) {
                ConsumerRecords<byte[], byte[]> some = consumer.poll(Duration.ofMillis(100));
                if (some.isEmpty())
                    continue;
                beganNs.compareAndSet(0, System.nanoTime());
                if (slowEvery > 0)
                    linger(some);
                if (accepted.addAndGet(releaseEvery > 0 ? acknowledge(consumer, some) : some.count()) == records)
                    endedNs.set(System.nanoTime());
            }
            consumer.commitSync();
        }
        return null;
    }

    private void linger(ConsumerRecords<byte[], byte[]> some) throws InterruptedException {
        for (ConsumerRecord<byte[], byte[]> record : some)
            while (record.offset() % slowEvery == 0 && accepted.get() < record.offset() + slowEvery * 9L / 10)
                Thread.sleep(5);
    }

    private int acknowledge(KafkaShareConsumer<byte[], byte[]> consumer, ConsumerRecords<byte[], byte[]> some) {
        int count = 0;
        for (ConsumerRecord<byte[], byte[]> record : some) {
            boolean isReleased = record.offset() % releaseEvery == 0 && record.deliveryCount().orElseThrow() == 1;
            consumer.acknowledge(record, isReleased ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT);
            count += isReleased ? 0 : 1;
        }
        return count;
    }
}
