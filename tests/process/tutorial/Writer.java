import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import org.apache.hadoop.conf.Configuration;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;

/** Creates znodes all the time in one session, and checks that every acknowledged one still exists. */
final class Writer extends Actor {
    private static final String ROOT = "/written";
    private static final String ALIVE = "/writer-alive";

    private final ZooKeeper zk;
    private final Set<String> acknowledged = new TreeSet<>();
    private boolean paused;
    private volatile Exception failure;

    private interface Request<T> {
        T send() throws KeeperException, InterruptedException;
    }

    private Writer(Configuration conf) throws Exception {
        zk = new ZooKeeper(conf.get("ha.zookeeper.quorum"), 40_000, event -> { });
        create(ROOT, CreateMode.PERSISTENT);
        create(ALIVE, CreateMode.EPHEMERAL);
    }

    public static void main(String[] args) throws Exception {
        Writer writer = new Writer(configuration(args));
        new Thread(writer::write).start();
        writer.play();
    }

    private void write() {
        try {
            for (int n = 0; n < 100_000; n++) {
                writeOne("n" + n);
                Thread.sleep(20);
            }
        } catch (Exception e) {
            failure = e;
        }
    }

    private synchronized void writeOne(String name) throws Exception {
        if (!paused) {
            create(ROOT + "/" + name, CreateMode.PERSISTENT);
            acknowledged.add(name);
        }
    }

    private void create(String path, CreateMode mode) throws Exception {
        try {
            retry(() -> zk.create(path, new byte[0], ZooDefs.Ids.CREATOR_ALL_ACL, mode));
        } catch (KeeperException.NodeExistsException e) {
            // An earlier attempt succeeded, and its reply was lost.
        }
    }

    private static <T> T retry(Request<T> request) throws Exception {
        for (int attempt = 0; ; attempt++) {
            try {
                return request.send();
            } catch (KeeperException.ConnectionLossException e) {
                if (attempt == 600) {
                    throw e;
                }
                Thread.sleep(100);
            }
        }
    }

    private synchronized int count() throws Exception {
        if (failure != null) {
            throw failure;
        }
        return acknowledged.size();
    }

    private synchronized void setPaused(boolean value) {
        paused = value;
    }

    private synchronized String verify() throws Exception {
        List<String> present = retry(() -> zk.getChildren(ROOT, false));
        if (!new TreeSet<>(present).equals(acknowledged)) {
            throw new IllegalStateException(present.size() + " znodes for " + acknowledged.size() + " writes");
        }
        if (retry(() -> zk.exists(ALIVE, false)).getEphemeralOwner() != zk.getSessionId()) {
            throw new IllegalStateException("the session has changed");
        }
        return "verified " + acknowledged.size();
    }

    @Override
    String does(String[] words) throws Exception {
        switch (words[0]) {
            case "pause":
                setPaused(true);
                return "paused";
            case "verify":
                setPaused(false);
                int wanted = count() + 10;
                while (count() < wanted) {
                    Thread.sleep(20);
                }
                return verify();
            default:
                throw new IllegalArgumentException(words[0]);
        }
    }
}
