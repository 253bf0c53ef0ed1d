import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.errors.AuthenticationException;
import org.apache.kafka.common.utils.Utils;

/** Logs in with each of the property files that are its arguments, and prints a line for each: in, or out. */
public class Logins {
    public static void main(String[] files) throws Exception {
        for (String file : files) {
            Properties properties = Utils.loadProps(file);
            try (Admin admin = Admin.create(properties)) {
                admin.describeCluster().clusterId().get(60, TimeUnit.SECONDS);
                System.out.println("in");
            } catch (ExecutionException refusal) {
                if (!(refusal.getCause() instanceof AuthenticationException))
                    throw refusal;
                System.out.println("out");
            }
        }
    }
}
