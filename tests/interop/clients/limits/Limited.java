import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.data.ACL;

/** Runs into a rate limit on the first server and into hard limits on the second. Uses only the API of 3.4. */
public final class Limited {
    private static final int SESSION_MS = 6000;
    private static final int WRITES = 450;
    private static final List<ACL> OPEN = ZooDefs.Ids.OPEN_ACL_UNSAFE;

    private final BlockingQueue<KeeperState> states = new LinkedBlockingQueue<>();
    private final ZooKeeper client;

    private Limited(String address) throws Exception {
        client = new ZooKeeper(address, SESSION_MS, event -> states.add(event.getState()));
        states.take();
        client.create("/lock", null, OPEN, CreateMode.EPHEMERAL);
    }

    public static void main(String[] args) throws Exception {
        new Limited(args[0]).exceedRate();
        new Limited(args[1]).exceedHardLimits();
    }

    private void exceedRate() throws Exception {
        BlockingQueue<Integer> replies = new LinkedBlockingQueue<>();
        for (int i = 0; i < WRITES; i++) {
            client.setData("/lock", new byte[20_000], -1, (code, path, context, stat) -> replies.add(code), null);
        }
        Set<Integer> codes = new TreeSet<>();
        for (int i = 0; i < WRITES; i++) {
            codes.add(replies.take());
        }
        System.out.println("result: writes " + codes);
        finish();
    }

    private void exceedHardLimits() throws Exception {
        client.create("/full", null, OPEN, CreateMode.PERSISTENT);
        report("create", () -> client.create("/full/a", null, OPEN, CreateMode.PERSISTENT));
        Op create = Op.create("/full/a", null, OPEN, CreateMode.PERSISTENT);
        report("multi", () -> client.multi(Collections.singletonList(create)));
        client.exists("/a", true);
        report("watch", () -> client.exists("/b", true));
        finish();
    }

    private static void report(String name, Callable<?> request) throws Exception {
        int code = 0;
        try {
            request.call();
        } catch (KeeperException e) {
            code = e.code().intValue();
        }
        System.out.println("result: " + name + " " + code);
    }

    private void finish() throws Exception {
        String lock = client.exists("/lock", false) == null ? "lost" : "held";
        System.out.println("result: lock " + lock + ", state changes " + states);
        client.close();
    }
}
