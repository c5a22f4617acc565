// Only a class in ZooKeeper's own package can observe the client's connection attempts.
package org.apache.zookeeper;

import java.io.IOException;
import java.io.PrintStream;
import java.net.InetSocketAddress;
import java.time.Instant;
import java.util.List;
import java.util.Random;
import org.apache.zookeeper.client.ConnectStringParser;
import org.apache.zookeeper.client.StaticHostProvider;
import org.apache.zookeeper.client.ZKClientConfig;

/**
 * Runs sessions that read or write at a steady rate, and records what they notice.
 *
 * <p>Usage: Sessions EVENT_FILE CONNECT_STRING SESSION... A session is described as
 * "writer|reader-FIRST_SERVER_INDEX-TIMEOUT_SECONDS". An event is a line "TIME SESSION KIND DETAIL".
 */
public final class Sessions {
    private static final long INTERVAL_MS = 500;
    private static final long LIFETIME_MS = 300_000;
    private static final String NAME_PROPERTY = "session.name";
    private static PrintStream events;

    private final String servers;
    private final String name;
    private final boolean isWriter;
    private final int firstServer;
    private final int timeoutMs;

    private Sessions(String servers, String name) {
        String[] parts = name.split("-");
        this.servers = servers;
        this.name = name;
        isWriter = parts[0].equals("writer");
        firstServer = Integer.parseInt(parts[1]);
        timeoutMs = 1000 * Integer.parseInt(parts[2]);
    }

    public static void main(String[] args) throws Exception {
        events = new PrintStream(args[0]);
        int count = args.length - 2;
        for (int index = 0; index < count; index++) {
            Sessions session = new Sessions(args[1], args[index + 2]);
            // Evenly spread requests measure an outage far more precisely than one interval.
            long phaseMs = INTERVAL_MS * index / count;
            new Thread(() -> session.run(phaseMs), session.name).start();
        }
        Thread.sleep(LIFETIME_MS);
        System.exit(1);
    }

    private static synchronized void report(String session, String kind, Object detail) {
        events.println(Instant.now() + " " + session + " " + kind + " " + detail);
    }

    private void run(long phaseMs) {
        try {
            while (true) {
                ZooKeeper client = connect();
                while (client.getState().isAlive()) {
                    request(client);
                    Thread.sleep(INTERVAL_MS - (System.currentTimeMillis() + phaseMs) % INTERVAL_MS);
                }
                client.close();
            }
        } catch (IOException | InterruptedException | RuntimeException e) {
            e.printStackTrace();
            System.exit(1);
        }
    }

    private void request(ZooKeeper client) throws InterruptedException {
        try {
            if (isWriter) {
                long epoch = client.setData("/", new byte[100], -1).getMzxid() >> 32;
                report(name, "Wrote", epoch);
            } else {
                report(name, "Read", client.exists("/", false).getVersion());
            }
        } catch (KeeperException e) {
            report(name, "Failed", e.code());
        }
    }

    private ZooKeeper connect() throws IOException {
        ZKClientConfig config = new ZKClientConfig();
        config.setProperty(ZKClientConfig.ZOOKEEPER_CLIENT_CNXN_SOCKET, ReportingSocket.class.getName());
        config.setProperty(NAME_PROPERTY, name);
        Watcher watcher = event -> report(name, event.getState().name(), "-");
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
