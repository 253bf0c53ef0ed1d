import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.ExactlyOnceSupport;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;
import org.apache.kafka.connect.util.ConnectorUtils;

/**
 * A source of numbers that shows what is missing or there twice: each of its `counters` counts from 0 to `end`, and a
 * record says whose number it is, and the number. The tasks share the counters, and go on where the offsets say.
 */
public class Numbers extends SourceConnector {
    private static final ConfigDef CONFIG = new ConfigDef()
        .define("topic", ConfigDef.Type.STRING, ConfigDef.Importance.HIGH, "Where the numbers go.")
        .define("counters", ConfigDef.Type.INT, ConfigDef.Importance.HIGH, "How many there are.")
        .define("end", ConfigDef.Type.LONG, ConfigDef.Importance.HIGH, "The first number that no counter comes to.");
    private Map<String, String> settings;

    @Override
    public void start(Map<String, String> properties) {
        settings = properties;
    }

    @Override
    public Class<? extends Task> taskClass() {
        return Counting.class;
    }

    @Override
    public List<Map<String, String>> taskConfigs(int tasksMax) {
        int count = Integer.parseInt(settings.get("counters"));
        List<String> counters = IntStream.range(0, count).mapToObj(Integer::toString).collect(Collectors.toList());
        List<Map<String, String>> tasks = new ArrayList<>();
        for (List<String> some : ConnectorUtils.groupPartitions(counters, Math.min(count, tasksMax))) {
            Map<String, String> task = new HashMap<>(settings);
            task.put("counters", String.join(",", some));
            tasks.add(task);
        }
        return tasks;
    }

    @Override
    public void stop() { }

    @Override
    public ConfigDef config() {
        return CONFIG;
    }

    @Override
    public ExactlyOnceSupport exactlyOnceSupport(Map<String, String> properties) {
        return ExactlyOnceSupport.SUPPORTED;
    }

    @Override
    public String version() {
        return "1";
    }

    public static class Counting extends SourceTask {
        private static final int AT_ONCE = 3;
        private static final long PAUSE_MS = 50;
        private final Map<String, Long> next = new HashMap<>();
        private String topic;
        private long end;

        @Override
        public void start(Map<String, String> properties) {
            topic = properties.get("topic");
            end = Long.parseLong(properties.get("end"));
            for (String counter : Arrays.asList(properties.get("counters").split(","))) {
                Map<String, Object> offset = context.offsetStorageReader().offset(Map.of("counter", counter));
                next.put(counter, offset == null ? 0L : (Long) offset.get("next"));
            }
        }

        @Override
        public List<SourceRecord> poll() throws InterruptedException {
            Thread.sleep(PAUSE_MS);
            List<SourceRecord> records = new ArrayList<>();
            next.replaceAll((counter, number) -> {
                long until = Math.min(end, number + AT_ONCE);
                for (; number < until; number++)
                    records.add(record(counter, number));
                return number;
            });
            return records.isEmpty() ? null : records;
        }

        private SourceRecord record(String counter, long number) {
            return new SourceRecord(Map.of("counter", counter), Map.of("next", number + 1), topic,
                                    Schema.STRING_SCHEMA, counter, Schema.STRING_SCHEMA, counter + " " + number);
        }

        @Override
        public void stop() { }

        @Override
        public String version() {
            return "1";
        }
    }
}
