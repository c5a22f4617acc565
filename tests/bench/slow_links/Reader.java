import java.util.concurrent.CountDownLatch;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;

/** Holds an ephemeral znode while it reads. The arguments are: java|curator ADDRESS TIMEOUT_MS LOCK PATH COUNT. */
public final class Reader {
    private Reader() {}

    public static void main(String[] args) throws Exception {
        int timeout = Integer.parseInt(args[2]);
        int count = Integer.parseInt(args[5]);
        if (args[0].equals("curator")) {
            CuratorFramework client = CuratorFrameworkFactory.newClient(args[1], timeout, timeout, new RetryOneTime(100));
            client.start();
            client.blockUntilConnected();
            client.create().withMode(CreateMode.EPHEMERAL).forPath(args[3]);
            for (int i = 0; i < count; i++) {
                client.getData().inBackground().forPath(args[4]);
            }
        } else {
            ZooKeeper client = new ZooKeeper(args[1], timeout, event -> {});
            client.create(args[3], null, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.EPHEMERAL);
            for (int i = 0; i < count; i++) {
                client.getData(args[4], false, (code, path, context, data, stat) -> {}, null);
            }
        }
        new CountDownLatch(1).await();
    }
}
