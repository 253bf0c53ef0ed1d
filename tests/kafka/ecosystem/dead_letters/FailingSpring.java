import java.nio.charset.StandardCharsets;
import java.util.Map;
import org.apache.kafka.common.serialization.Serializer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.BackOff;
import org.springframework.kafka.annotation.EnableKafka;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.DeadLetterPublishingRecoverer;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;
import org.springframework.util.backoff.FixedBackOff;

/**
 * Fails on every record of `orders`, so that Spring writes it to `orders-dlt`, serialized again without its spaces.
 *
 * The arguments are the bootstrap server, and `retry` for retry topics or `transactions`. With transactions, the letter
 * of a record with the key `aborted` is aborted.
 */
@EnableKafka
public class FailingSpring {
    private static String bootstrap;

    public static void main(String[] arguments) {
        bootstrap = arguments[0];
        Class<?> listener = arguments[1].equals("retry") ? Retrying.class : Plain.class;
        new AnnotationConfigApplicationContext(FailingSpring.class, listener);
    }

    public static class Plain {
        @KafkaListener(topics = "orders", groupId = "billing")
        public void charge(String order) {
            throw new ArithmeticException("no total");
        }
    }

    public static class Retrying {
        @RetryableTopic(attempts = "2", backOff = @BackOff(delay = 1), autoCreateTopics = "false")
        @KafkaListener(topics = "orders", groupId = "billing")
        public void charge(String order) {
            throw new ArithmeticException("no total");
        }
    }

    @Bean
    TaskScheduler scheduler() {
        return new ThreadPoolTaskScheduler();
    }

    @Bean
    KafkaTemplate<String, String> kafkaTemplate() {
        return new KafkaTemplate<>(producers());
    }

    @Bean
    ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory() {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", bootstrap, "auto.offset.reset", "earliest", "fetch.max.wait.ms", 5, "max.poll.records", 20);
        var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
        factory.setConsumerFactory(new DefaultKafkaConsumerFactory<>(settings, new StringDeserializer(), new StringDeserializer()));
        factory.setCommonErrorHandler(transactionalHandler());
        return factory;
    }

    private static DefaultErrorHandler transactionalHandler() {
        var producers = producers();
        producers.setTransactionIdPrefix("billing-");
        var template = new KafkaTemplate<>(producers);
        var recoverer = new DeadLetterPublishingRecoverer(template);
        return new DefaultErrorHandler((record, exception) -> {
            try {
                template.executeInTransaction(operations -> {
                    recoverer.accept(record, exception);
                    if ("aborted".equals(record.key()))
                        throw new Abort();
                    return null;
                });
            } catch (Abort expected) {
                System.out.println("aborted the letter of offset " + record.offset());
            }
        }, new FixedBackOff(0, 0));
    }

    private static DefaultKafkaProducerFactory<String, String> producers() {
        Serializer<String> withoutSpaces = (topic, value) -> value.replace(" ", "").getBytes(StandardCharsets.UTF_8);
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "linger.ms", 0, "retry.backoff.ms", 2);
        return new DefaultKafkaProducerFactory<>(settings, new StringSerializer(), withoutSpaces);
    }

    private static class Abort extends RuntimeException {}
}
