import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.common.metrics.MetricConfig;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.metrics.Quota;
import org.apache.kafka.common.metrics.QuotaViolationException;
import org.apache.kafka.common.metrics.Sensor;
import org.apache.kafka.common.metrics.stats.Rate;
import org.apache.kafka.common.metrics.stats.TokenBucket;
import org.apache.kafka.server.quota.QuotaUtils;

/**
 * What Apache Kafka's own classes make of uses of a quota. A line is `rate` or `tokens`, the number of samples, their
 * length in seconds, the limit, and then each use as `milliseconds:value`. The answer has a pause for each use.
 */
public final class QuotaOracle {
    public static void main(String[] arguments) throws IOException {
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in));
        try (Metrics metrics = new Metrics()) {
            int number = 0;
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                System.out.println(answer(metrics, ++number, line.split(" ")));
            }
        }
    }

    private static String answer(Metrics metrics, int number, String[] words) {
        boolean isRate = words[0].equals("rate");
        MetricConfig config = new MetricConfig()
            .samples(Integer.parseInt(words[1]))
            .timeWindow(Long.parseLong(words[2]), TimeUnit.SECONDS)
            .quota(new Quota(Double.parseDouble(words[3]), true));
        Sensor sensor = metrics.sensor("sensor-" + number);
        sensor.add(metrics.metricName("metric-" + number, "group"), isRate ? new Rate() : new TokenBucket(), config);
        StringBuilder pauses = new StringBuilder();
        for (int index = 4; index < words.length; index++) {
            String[] use = words[index].split(":");
            long timeMs = Long.parseLong(use[0]);
            long pauseMs = 0;
            try {
                sensor.record(Double.parseDouble(use[1]), timeMs, true);
            } catch (QuotaViolationException error) {
                pauseMs = isRate
                    ? QuotaUtils.throttleTime(error, timeMs)
                    : Math.round(-error.value() / error.bound() * 1000);
            }
            pauses.append(index == 4 ? "" : " ").append(pauseMs);
        }
        return pauses.toString();
    }
}
