import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;

/** One transaction after the other, by one producer. */
class Transactions {
    private static final int SIZE = 100;

    static String run(String bootstrap, String topic, int transactions, int records) {
        byte[][] payloads = BenchClient.payloads(SIZE);
        try (KafkaProducer<byte[], byte[]> producer =
                 BenchClient.producer(bootstrap, Map.of("transactional.id", topic))) {
            producer.initTransactions();
            producer.partitionsFor(topic);
            long began = System.nanoTime();
            for (int number = 0; number < transactions; number++) {
                producer.beginTransaction();
                for (int i = 0; i < records; i++)
                    BenchClient.send(producer, topic, payloads[i % payloads.length]);
                producer.commitTransaction();
            }
            return "\tseconds=" + BenchClient.secondsSince(began);
        }
    }
}
