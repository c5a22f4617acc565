import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderLatchListener;
import org.apache.curator.retry.RetryForever;
import org.apache.hadoop.conf.Configuration;

/** Curator's LeaderLatch with the default error policy, which gives the latch up when the connection is suspended. */
final class Latch extends Actor implements LeaderLatchListener {
    private static final String PATH = "/latch";

    private final CuratorFramework curator;
    private final LeaderLatch latch;

    private Latch(Configuration conf) {
        curator = CuratorFrameworkFactory.builder()
            .connectString(conf.get("servers"))
            .sessionTimeoutMs(conf.getInt("session-timeout.ms", 0))
            .retryPolicy(new RetryForever(100))
            .ensembleTracker(false)
            .build();
        latch = new LeaderLatch(curator, PATH);
    }

    public static void main(String[] args) throws Exception {
        new Latch(configuration(args)).play();
    }

    @Override
    String does(String[] words) throws Exception {
        switch (words[0]) {
            case "join":
                curator.start();
                latch.addListener(this);
                latch.start();
                return null;
            case "who":
                curator.checkExists().forPath(PATH);
                return latch.await(60, TimeUnit.SECONDS) ? "leads" : "failed to regain the latch";
            default:
                throw new IllegalArgumentException(words[0]);
        }
    }

    @Override
    public void isLeader() {
        say("active");
    }

    @Override
    public void notLeader() {
        say("neutral");
    }
}
