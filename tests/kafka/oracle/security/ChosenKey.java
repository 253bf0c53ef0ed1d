import java.io.FileInputStream;
import java.security.KeyStore;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.X509KeyManager;

/** Prints for each key store the name of the key that a server of Java shows, as Apache Kafka has it choose. */
public class ChosenKey {
    public static void main(String[] files) throws Exception {
        char[] password = "changeit".toCharArray();
        for (String file : files) {
            KeyStore store = KeyStore.getInstance("JKS");
            try (FileInputStream in = new FileInputStream(file)) {
                store.load(in, password);
            }
            KeyManagerFactory factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
            factory.init(store, password);
            System.out.println(((X509KeyManager) factory.getKeyManagers()[0]).chooseServerAlias("EC", null, null));
        }
    }
}
