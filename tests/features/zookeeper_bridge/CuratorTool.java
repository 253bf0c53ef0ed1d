import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.TreeMap;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.cache.ChildData;
import org.apache.curator.framework.recipes.cache.PathChildrenCache;
import org.apache.curator.framework.recipes.cache.TreeCache;
import org.apache.curator.retry.BoundedExponentialBackoffRetry;
import org.apache.zookeeper.CreateMode;

/**
 * Works with a cluster as CMAK does: by caches of Curator 2.12 that watch ZooKeeper, and by writing there.
 *
 * Each line of input is a command, a path and perhaps data, with tabs between. `data PATH` prints what the caches have of
 * one node, `names FOLDER` which nodes they have below it.
 */
public final class CuratorTool {
    private static final String TOPICS = "/brokers/topics";
    private static final String[] FOLDERS = {
        "/brokers/ids", "/config/topics", "/config/brokers", "/admin", "/admin/delete_topics", "/consumers"
    };
    private static final Map<String, PathChildrenCache> CACHES = new TreeMap<>();

    public static void main(String[] arguments) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.newClient(
            arguments[0], 10_000, 10_000, new BoundedExponentialBackoffRetry(100, 1000, 100));
        client.start();
        client.blockUntilConnected();
        TreeCache topics = new TreeCache(client, TOPICS);
        topics.start();
        for (String folder : FOLDERS) {
            PathChildrenCache cache = new PathChildrenCache(client, folder, true);
            cache.start(PathChildrenCache.StartMode.BUILD_INITIAL_CACHE);
            CACHES.put(folder, cache);
        }
        System.out.println("ready");
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split("\t");
            System.out.println(done(client, topics, words));
        }
        client.close();
    }

    private static String done(CuratorFramework client, TreeCache topics, String[] words) {
        String path = words[1];
        byte[] data = words.length > 2 ? words[2].getBytes(StandardCharsets.UTF_8) : null;
        try {
            switch (words[0]) {
                case "data":
                    return text(path.startsWith(TOPICS)
                        ? topics.getCurrentData(path)
                        : CACHES.get(path.substring(0, path.lastIndexOf('/'))).getCurrentData(path));
                case "names":
                    if (path.startsWith(TOPICS)) {
                        Map<String, ChildData> below = topics.getCurrentChildren(path);
                        return below == null ? "" : String.join(",", new TreeMap<>(below).keySet());
                    }
                    StringBuilder names = new StringBuilder();
                    for (ChildData child : CACHES.get(path).getCurrentData()) {
                        names.append(names.length() == 0 ? "" : ",").append(child.getPath().substring(path.length() + 1));
                    }
                    return names.toString();
                case "mark":  // Without data, Curator writes the address of this host.
                    return client.create().creatingParentsIfNeeded().withMode(CreateMode.PERSISTENT).forPath(path);
                case "create":
                    return client.create().creatingParentsIfNeeded().withMode(CreateMode.PERSISTENT).forPath(path, data);
                case "note":
                    return client.create().creatingParentsIfNeeded().withMode(CreateMode.PERSISTENT_SEQUENTIAL)
                        .forPath(path, data);
                case "update":
                    int version = client.checkExists().forPath(path).getVersion();
                    return "version " + client.setData().withVersion(version).forPath(path, data).getVersion();
                default:
                    return "unknown: " + words[0];
            }
        } catch (Exception error) {
            return error.toString();
        }
    }

    private static String text(ChildData found) {
        return found == null ? "" : new String(found.getData(), StandardCharsets.UTF_8);
    }
}
