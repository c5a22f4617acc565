// Only a class in ZooKeeper's own package can observe the client's connection attempts.
package org.apache.zookeeper;

import java.io.IOException;
import java.io.PrintStream;
import java.net.InetSocketAddress;
import java.time.Instant;
import java.util.HashSet;
import java.util.List;
import java.util.Random;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.admin.ZooKeeperAdmin;
import org.apache.zookeeper.client.ConnectStringParser;
import org.apache.zookeeper.client.StaticHostProvider;
import org.apache.zookeeper.client.ZKClientConfig;

/**
 * Runs sessions that each hold a lock and read or write at a steady rate, and records what they notice.
 *
 * <p>Usage: Sessions EVENT_FILE CONNECT_STRING INTERVAL_MS SESSION... A session is described as
 * "ROLE-FIRST_SERVER_INDEX-TIMEOUT_MS". An event is a line "TIME SESSION KIND DETAIL". Each line of the
 * standard input is either "die", or a "server.N" line to send to the first server as a reconfiguration.
 */
public final class Sessions {
    private enum Role {
        /** Writes, and takes the locks that other sessions have lost. */
        WRITER,
        READER,
        /** Reads from a single server, also in read-only mode. */
        PINNED,
        /** Reads until the command "die", and then disappears without closing its session. */
        VICTIM,
        /** Only pings. Curator gives the session up once it has been disconnected for its timeout. */
        CURATOR,
    }

    private static final String NAME_PROPERTY = "session.name";
    private static final String RECEIPTS = "/receipts";
    /** The locks that no writer has taken yet. Each is named after the id of its holder's session. */
    private static final Set<String> LOCKS = ConcurrentHashMap.newKeySet();
    private static final CountDownLatch DEATH = new CountDownLatch(1);
    private static PrintStream events;
    private static String servers;
    private static long intervalMs;

    private final String name;
    private final Role role;
    private final int firstServer;
    private final int timeoutMs;
    private final long phaseMs;
    private final AtomicBoolean mustCheckLocks = new AtomicBoolean();
    private long writes;
    /** The znode that the last acknowledged write has created. */
    private String lastReceipt = "/";

    private Sessions(String name, long phaseMs) {
        String[] parts = name.split("-");
        this.name = name;
        this.phaseMs = phaseMs;
        role = Role.valueOf(parts[0]);
        firstServer = Integer.parseInt(parts[1]);
        timeoutMs = Integer.parseInt(parts[2]);
    }

    public static void main(String[] args) throws Exception {
        events = new PrintStream(args[0]);
        servers = args[1];
        intervalMs = Long.parseLong(args[2]);
        ZooKeeperAdmin admin = new ZooKeeperAdmin(servers.split(",")[0], 120_000, event -> {});
        admin.create(RECEIPTS, null, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
        int count = args.length - 3;
        for (int index = 0; index < count; index++) {
            // Evenly spread requests measure an outage far more precisely than one interval.
            Sessions session = new Sessions(args[index + 3], intervalMs * index / count);
            new Thread(session::run, session.name).start();
        }
        AsyncCallback.DataCallback done = (code, path, context, data, stat) -> report("admin", "Reconfigured", code);
        Scanner commands = new Scanner(System.in);
        while (commands.hasNextLine()) {
            String command = commands.nextLine();
            if (command.equals("die")) {
                DEATH.countDown();
            } else {
                admin.reconfigure(command, null, null, -1, done, null);
            }
        }
        System.exit(1);
    }

    private static synchronized void report(String session, String kind, Object detail) {
        events.println(Instant.now() + " " + session + " " + kind + " " + detail);
    }

    private void run() {
        try {
            if (role == Role.VICTIM) {
                runVictim();
            } else if (role == Role.PINNED) {
                runPinned();
            } else if (role == Role.CURATOR) {
                runCurator();
            } else {
                runLive();
            }
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1);
        }
    }

    private void runLive() throws IOException, InterruptedException {
        while (true) {
            ZooKeeper client = connect();
            lock(client);
            while (client.getState().isAlive()) {
                request(client);
                pause();
            }
            client.close();
        }
    }

    private void runVictim() throws IOException, InterruptedException {
        ZooKeeper client = connect();
        lock(client);
        while (!DEATH.await(intervalMs, TimeUnit.MILLISECONDS)) {
            request(client);
        }
        report(name, "Died", client.getSessionId());
        client.cnxn.disconnect();
    }

    private void runCurator() throws Exception {
        CuratorFramework curator = CuratorFrameworkFactory.builder()
                .connectString(servers)
                .ensembleTracker(false)
                .sessionTimeoutMs(timeoutMs)
                .retryPolicy(new RetryOneTime(1000))
                .zookeeperFactory((hosts, timeout, watcher, readOnly) ->
                        new ZooKeeper(hosts, timeout, watcher, readOnly, hostProvider()))
                .build();
        curator.start();
        curator.blockUntilConnected();
        lock(curator.getZookeeperClient().getZooKeeper());
        CountDownLatch lost = new CountDownLatch(1);
        curator.getConnectionStateListenable().addListener((client, state) -> {
            if (lost.getCount() > 0) {
                report(name, state.name(), "-");
            }
            if (state == ConnectionState.LOST) {
                lost.countDown();
            }
        });
        while (!lost.await(intervalMs, TimeUnit.MILLISECONDS)) {
            if (curator.getZookeeperClient().isConnected()) {
                report(name, "Holding", "-");
            }
        }
        curator.close();
    }

    /** Starts with a global session. A read-only server refuses those, so each failure leads to a new session. */
    private void runPinned() throws IOException, InterruptedException {
        for (boolean isFirst = true; ; isFirst = false) {
            ZooKeeper client = new ZooKeeper(servers.split(",")[firstServer], timeoutMs, event -> {}, true);
            try {
                if (isFirst) {
                    createEphemeral(client, name);
                }
                while (true) {
                    report(name, "ReadPinned", client.exists("/", false).getMtime());
                    pause();
                }
            } catch (KeeperException e) {
                client.cnxn.disconnect();
                pause();
            }
        }
    }

    private void pause() throws InterruptedException {
        Thread.sleep(intervalMs - (System.currentTimeMillis() + phaseMs) % intervalMs);
    }

    private void request(ZooKeeper client) throws InterruptedException {
        try {
            if (role == Role.WRITER) {
                write(client);
                if (mustCheckLocks.getAndSet(false)) {
                    takeFreeLocks(client);
                }
            } else {
                report(name, "Read", client.exists("/", false).getMtime());
            }
        } catch (KeeperException e) {
            report(name, "Failed", e.code());
        }
    }

    /** Each write creates a znode and checks that of the previous write, which shows if that write was lost. */
    private void write(ZooKeeper client) throws KeeperException, InterruptedException {
        String receipt = RECEIPTS + "/" + name + "-" + writes++;
        try {
            List<OpResult> results = client.multi(List.of(
                    Op.setData("/", new byte[100], -1),
                    Op.check(lastReceipt, -1),
                    Op.create(receipt, null, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT)));
            report(name, "Wrote", ((OpResult.SetDataResult) results.get(0)).getStat().getMzxid() >> 32);
            lastReceipt = receipt;
        } catch (KeeperException.NoNodeException e) {
            report(name, "LostWrite", lastReceipt);
            lastReceipt = "/";
        }
    }

    private void lock(ZooKeeper client) throws InterruptedException {
        while (client.getState().isAlive()) {
            try {
                // The session has an id only once it is connected.
                client.exists("/", false);
                String lock = Long.toString(client.getSessionId());
                createEphemeral(client, lock);
                report(name, "Locked", lock);
                LOCKS.add(lock);
                return;
            } catch (KeeperException e) {
                pause();
            }
        }
    }

    /** Claims each lock that seems free. If the listing was stale, the claim fails. */
    private void takeFreeLocks(ZooKeeper client) throws KeeperException, InterruptedException {
        Set<String> free = new HashSet<>(LOCKS);
        free.removeAll(client.getChildren("/", true));
        for (String lock : free) {
            // The znode is deleted in the same transaction, so that the claim can be repeated if its reply is lost.
            Op create = Op.create("/" + lock, null, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
            client.multi(List.of(create, Op.delete("/" + lock, -1)), (code, path, context, results) -> {
                if (code == KeeperException.Code.OK.intValue() && LOCKS.remove(lock)) {
                    report(name, "Took", lock);
                }
            }, null);
        }
    }

    private static void createEphemeral(ZooKeeper client, String child) throws KeeperException, InterruptedException {
        try {
            client.create("/" + child, null, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.EPHEMERAL);
        } catch (KeeperException.NodeExistsException e) {
            // The reply to an earlier attempt was lost.
        }
    }

    private ZooKeeper connect() throws IOException {
        ZKClientConfig config = new ZKClientConfig();
        config.setProperty(ZKClientConfig.ZOOKEEPER_CLIENT_CNXN_SOCKET, ReportingSocket.class.getName());
        config.setProperty(NAME_PROPERTY, name);
        Watcher watcher = event -> {
            mustCheckLocks.set(true);
            if (event.getType() == Watcher.Event.EventType.None && role != Role.VICTIM) {
                report(name, event.getState().name(), "-");
            }
        };
        return new ZooKeeper(servers, timeoutMs, watcher, false, hostProvider(), config);
    }

    /** Returns the standard provider, with an order that starts at the first server and is the same in every run. */
    private StaticHostProvider hostProvider() {
        List<InetSocketAddress> addresses = new ConnectStringParser(servers).getServerAddresses();
        String first = addresses.get(firstServer).getHostString();
        Random seeds = new Random(name.hashCode());
        while (true) {
            long seed = seeds.nextLong();
            if (new StaticHostProvider(addresses, seed).next(0).getHostString().equals(first)) {
                return new StaticHostProvider(addresses, seed);
            }
        }
    }

    static final class ReportingSocket extends ClientCnxnSocketNIO {
        ReportingSocket(ZKClientConfig config) throws IOException {
            super(config);
        }

        @Override
        void connect(InetSocketAddress address) throws IOException {
            report(clientConfig.getProperty(NAME_PROPERTY), "Dialing", address.getHostString());
            super.connect(address);
        }
    }
}
