import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.atomic.LongAdder;
import org.apache.zookeeper.AsyncCallback;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.data.Stat;

/**
 * Sessions of ZooKeeper's own client that each keep one request in flight. java_client.rs controls this program.
 *
 * usage: Sessions host:port,host:port,... sessions
 *
 * Each line of input is a command, which is answered with one line:
 *   count      the number of completed requests
 *   reset      forget the latencies so far
 *   pace N     from now on, send N requests per second in total instead of as many as possible
 *   rest N     send no further requests, and open more sessions until there are N
 *   close      close all sessions
 *   latencies  pairs of a latency in microseconds and its frequency
 *
 * A failed request or a lost connection ends the program with status 1.
 */
public class Sessions {
    static final int READ_PERCENT = 90;
    static final byte[] VALUE = new byte[1024];
    static final int SESSION_MS = 40_000;
    /** The resolution of the recorded latencies. The last bucket, at ten seconds, also takes all longer ones. */
    static final int BUCKET_MICROS = 10;
    static final AtomicLongArray BUCKETS = new AtomicLongArray(1_000_000);
    static final LongAdder COMPLETED = new LongAdder();
    static final ScheduledExecutorService TIMER = Executors.newSingleThreadScheduledExecutor();
    static final List<Session> SESSIONS = new ArrayList<>();
    /** The time between two requests of all sessions together, or 0 if they do not wait. */
    static volatile long gapNanos;
    static volatile boolean isResting;
    static volatile boolean isClosing;
    static String[] members;

    public static void main(String[] args) throws Exception {
        // Other threads would keep the program alive without answering.
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> fail(error.toString()));
        members = args[0].split(",");
        open(Integer.parseInt(args[1]));
        SESSIONS.forEach(Session::send);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String command = input.readLine(); command != null; command = input.readLine()) {
            System.out.println(execute(command));
        }
        Runtime.getRuntime().halt(0);
    }

    static void open(int total) throws Exception {
        for (int n = SESSIONS.size(); n < total; n++) {
            SESSIONS.add(new Session(members[n % members.length], n));
        }
    }

    /** Closes the sessions in parallel, because each client waits for its threads. */
    static void close() throws Exception {
        isResting = true;
        isClosing = true;
        ExecutorService threads = Executors.newCachedThreadPool();
        List<Future<Boolean>> closed = new ArrayList<>();
        for (Session session : SESSIONS) {
            closed.add(threads.submit(() -> session.client.close(SESSION_MS)));
        }
        for (Future<Boolean> future : closed) {
            future.get();
        }
    }

    static String execute(String command) throws Exception {
        String[] words = command.split(" ");
        switch (words[0]) {
            case "pace":
                gapNanos = TimeUnit.SECONDS.toNanos(1) / Long.parseLong(words[1]);
                return "";
            case "rest":
                isResting = true;
                open(Integer.parseInt(words[1]));
                return "";
            case "close":
                close();
                return "";
            case "count":
                return Long.toString(COMPLETED.sum());
            case "reset":
                for (int n = 0; n < BUCKETS.length(); n++) {
                    BUCKETS.lazySet(n, 0);
                }
                return "";
            case "latencies":
                StringBuilder pairs = new StringBuilder();
                for (int n = 0; n < BUCKETS.length(); n++) {
                    if (BUCKETS.get(n) > 0) {
                        pairs.append((n + 1) * BUCKET_MICROS).append(' ').append(BUCKETS.get(n)).append(' ');
                    }
                }
                return pairs.toString();
            default:
                fail("unknown command " + command);
                return "";
        }
    }

    static void fail(String reason) {
        System.err.println(reason);
        Runtime.getRuntime().halt(1);
    }

    /** A session that sends its next request from the callback of the previous one. */
    static final class Session implements AsyncCallback.DataCallback, AsyncCallback.StatCallback {
        final ZooKeeper client;
        final int number;
        final String path;
        volatile long sent;

        Session(String member, int number) throws Exception {
            boolean usesSasl = Boolean.parseBoolean(System.getProperty("zookeeper.sasl.client", "true"));
            KeeperState wanted = usesSasl ? KeeperState.SaslAuthenticated : KeeperState.SyncConnected;
            CountDownLatch ready = new CountDownLatch(1);
            this.number = number;
            path = "/bench-" + number;
            client = new ZooKeeper(member, SESSION_MS, event -> {
                if (event.getState() == wanted) {
                    ready.countDown();
                } else if (event.getState() != KeeperState.SyncConnected && !isClosing) {
                    fail("a session on " + member + " is " + event.getState());
                }
            });
            if (!ready.await(SESSION_MS, TimeUnit.MILLISECONDS)) {
                fail("no session on " + member);
            }
            client.create(path, VALUE, ZooDefs.Ids.CREATOR_ALL_ACL, CreateMode.PERSISTENT);
        }

        void send() {
            if (isResting) {
                return;
            }
            sent = System.nanoTime();
            if (ThreadLocalRandom.current().nextInt(100) < READ_PERCENT) {
                client.getData(path, false, this, null);
            } else {
                client.setData(path, VALUE, -1, this, null);
            }
        }

        @Override
        public void processResult(int code, String path, Object context, byte[] data, Stat stat) {
            if (code == 0 && data.length != VALUE.length) {
                fail(path + " has " + data.length + " bytes");
            }
            processResult(code, path, context, stat);
        }

        @Override
        public void processResult(int code, String path, Object context, Stat stat) {
            if (code != 0 && !isClosing) {
                fail("a request for " + path + " failed with error " + code);
            }
            long bucket = (System.nanoTime() - sent) / 1000 / BUCKET_MICROS;
            BUCKETS.incrementAndGet((int) Math.min(bucket, BUCKETS.length() - 1));
            COMPLETED.increment();
            if (gapNanos == 0) {
                send();
            } else {
                // The sessions take turns. One whose reply is late misses its turn, and does not catch up.
                long wait = Math.floorMod(number * gapNanos - System.nanoTime(), SESSIONS.size() * gapNanos);
                TIMER.schedule(this::send, wait, TimeUnit.NANOSECONDS);
            }
        }
    }
}
