import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.AccessibleObject;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.net.InetAddress;
import java.net.Socket;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import javax.security.auth.login.Configuration;

/**
 * Reads "key TAB value" and prints what ZooKeeper's server makes of the line key=value in a zoo.cfg: the value that the
 * component uses, "refused", or "unread" for a key without a line in READERS.
 *
 * With the argument "start" it reads "zoo.cfg TAB client port TAB name=value ..." and starts the server: "up" once it
 * serves, or "ended".
 *
 * Components keep properties in static fields, so each case has ZooKeeper's classes to itself.
 */
public class Settings {
    /**
     * Key, class, and the way to the value: fields, methods() and "new" for an instance, joined by dots. "config" is
     * QuorumPeerConfig after it has read the file. Where a component reads a property in the middle of its work, the
     * same method of Java is called here: int, long and parse with the default, is and isnt with the word.
     */
    static final String READERS = """
        tickTime config tickTime
        clientPort config clientPortAddress.getPort()
        clientPortAddress config clientPortAddress.getAddress().getHostAddress()
        clientPortListenBacklog config clientPortListenBacklog
        maxClientCnxns config maxClientCnxns
        localSessionsEnabled config localSessionsEnabled
        localSessionsUpgradingEnabled config localSessionsUpgradingEnabled
        initLimit config initLimit
        syncLimit config syncLimit
        connectToLearnerMasterLimit config connectToLearnerMasterLimit
        electionAlg config electionAlg
        quorumListenOnAllIPs config quorumListenOnAllIPs
        peerType config peerType
        syncEnabled config syncEnabled
        observerMasterPort config observerMasterPort
        autopurge.snapRetainCount config snapRetainCount
        autopurge.purgeInterval config purgeInterval
        standaloneEnabled config standaloneEnabled
        reconfigEnabled config reconfigEnabled
        sslQuorum config sslQuorum
        portUnification config shouldUsePortUnification
        sslQuorumReloadCertFiles config sslQuorumReloadCertFiles
        quorum.auth.enableSasl config quorumEnableSasl
        quorum.auth.serverRequireSasl config quorumServerRequireSasl
        quorum.auth.learnerRequireSasl config quorumLearnerRequireSasl
        quorum.cnxn.threads.size config quorumCnxnThreadsSize
        jvm.pause.monitor config jvmPauseMonitorToRun
        jvm.pause.warn-threshold.ms config jvmPauseWarnThresholdMs
        jvm.pause.info-threshold.ms config jvmPauseInfoThresholdMs
        jvm.pause.sleep.time.ms config jvmPauseSleepTimeMs
        multiAddress.enabled config multiAddressEnabled
        multiAddress.reachabilityCheckEnabled config multiAddressReachabilityCheckEnabled
        multiAddress.reachabilityCheckTimeoutMs config multiAddressReachabilityCheckTimeoutMs
        skipACL server.ZooKeeperServer skipACL
        enforceQuota server.ZooKeeperServer enforceQuota
        enableEagerACLCheck server.ZooKeeperServer enableEagerACLCheck
        digest.enabled server.ZooKeeperServer digestEnabled
        closeSessionTxn.enabled server.ZooKeeperServer closeSessionTxnEnabled
        serializeLastProcessedZxid.enabled server.ZooKeeperServer isSerializeLastProcessedZxidEnabled()
        throttled_op_wait_time server.ZooKeeperServer throttledOpWaitTime
        flushDelay server.ZooKeeperServer flushDelay
        maxWriteQueuePollTime server.ZooKeeperServer maxWriteQueuePollTime
        maxBatchSize server.ZooKeeperServer maxBatchSize
        snapCount server.ZooKeeperServer getSnapCount()
        snapSizeLimitInKb server.ZooKeeperServer getSnapSizeInBytes().kib
        globalOutstandingLimit server.ZooKeeperServer new.getGlobalOutstandingLimit()
        largeRequestMaxBytes server.ZooKeeperServer new.initLargeRequestThrottlingSettings().largeRequestMaxBytes
        largeRequestThreshold server.ZooKeeperServer new.initLargeRequestThrottlingSettings().largeRequestThreshold
        extendedTypesEnabled server.EphemeralType extendedEphemeralTypesEnabled()
        emulate353TTLNodes parse false
        preAllocSize server.persistence.FilePadding preAllocSize.kib
        forceSync server.persistence.FileTxnLog new.forceSync
        fsync.warningthresholdms server.persistence.FileTxnLog fsyncWarningThresholdMS
        txnLogSizeLimitInKb server.persistence.FileTxnLog txnLogSizeLimit.kib
        snapshot.compression.method server.persistence.SnapStream getStreamMode().getName()
        snapshot.trust.empty server.persistence.FileTxnSnapLog new.trustEmptySnapshot
        datadir.autocreate parse true
        db.autocreate server.persistence.FileTxnSnapLog new.autoCreateDB
        commitLogCount server.ZKDatabase new.commitLogCount
        snapshotSizeFactor server.ZKDatabase new.snapshotSizeFactor
        maxCnxns server.NIOServerCnxnFactory new.initMaxCnxns().getMaxCnxns()
        nio.sessionlessCnxnTimeout int 10000
        clientTcpKeepAlive parse false
        client.portUnification parse false
        client.certReload parse false
        netty.server.outstandingHandshake.limit int -1
        netty.server.earlyDropSecureConnectionHandshakes parse false
        request_throttle_max_requests server.RequestThrottler maxRequests
        request_throttle_drop_stale server.RequestThrottler dropStaleRequests
        request_stale_latency_check server.Request staleLatencyCheck
        request_stale_connection_check server.Request staleConnectionCheck
        connection_throttle_tokens server.BlueThrottle DEFAULT_CONNECTION_THROTTLE_TOKENS
        connection_throttle_fill_time server.BlueThrottle DEFAULT_CONNECTION_THROTTLE_FILL_TIME
        connection_throttle_fill_count server.BlueThrottle DEFAULT_CONNECTION_THROTTLE_FILL_COUNT
        connection_throttle_freeze_time server.BlueThrottle DEFAULT_CONNECTION_THROTTLE_FREEZE_TIME
        connection_throttle_drop_increase server.BlueThrottle DEFAULT_CONNECTION_THROTTLE_DROP_INCREASE
        connection_throttle_drop_decrease server.BlueThrottle DEFAULT_CONNECTION_THROTTLE_DROP_DECREASE
        connection_throttle_decrease_ratio server.BlueThrottle DEFAULT_CONNECTION_THROTTLE_DECREASE_RATIO
        connection_throttle_weight_enabled server.BlueThrottle connectionWeightEnabled
        connection_throttle_global_session_weight server.BlueThrottle DEFAULT_GLOBAL_SESSION_WEIGHT
        connection_throttle_local_session_weight server.BlueThrottle DEFAULT_LOCAL_SESSION_WEIGHT
        connection_throttle_renew_session_weight server.BlueThrottle DEFAULT_RENEW_SESSION_WEIGHT
        leaderServes isnt no
        leader.ackLoggingFrequency server.quorum.Leader ackLoggingFrequency
        leader.maxTimeToWaitForEpoch server.quorum.Leader maxTimeToWaitForEpoch
        leader.maxConcurrentSnapSyncs server.quorum.LearnerMaster DEFAULT_CONCURRENT_SNAPSYNCS
        leader.maxConcurrentDiffSyncs server.quorum.LearnerMaster DEFAULT_CONCURRENT_DIFF_SYNCS
        leaderConnectDelayDuringRetryMs server.quorum.Learner leaderConnectDelayDuringRetryMs
        fastleader.minNotificationInterval server.quorum.FastLeaderElection minNotificationInterval
        fastleader.maxNotificationInterval server.quorum.FastLeaderElection maxNotificationInterval
        cnxTimeout server.quorum.QuorumCnxManager new.cnxTO
        tcpKeepAlive server.quorum.QuorumCnxManager new.tcpKeepAlive
        electionPortBindRetry server.quorum.QuorumCnxManager new.listener.portBindMaxRetry
        quorumCnxnTimeoutMs int -1
        observer.reconnectDelayMs server.quorum.Observer reconnectDelayMs
        observer.election.DelayMs server.quorum.Observer observerElectionDelayMs
        forceSnapshotSync parse false
        admin.enableServer server.admin.AdminServerFactory createAdminServer().getClass().getSimpleName()
        admin.serverPort server.admin.AdminServerFactory createAdminServer().port
        admin.serverAddress server.admin.AdminServerFactory createAdminServer().address
        admin.idleTimeout server.admin.AdminServerFactory createAdminServer().idleTimeout
        admin.rateLimiterIntervalInMS server.admin.Commands rateLimiterInterval
        admin.snapshot.enabled parse true
        admin.restore.enabled parse true
        admin.needClientAuth parse false
        admin.forceHttps parse false
        admin.portUnification parse false
        audit.enable audit.ZKAuditProvider auditEnabled
        DigestAuthenticationProvider.enabled server.auth.DigestAuthenticationProvider isEnabled()
        DigestAuthenticationProvider.digestAlg server.auth.DigestAuthenticationProvider DIGEST_ALGORITHM
        sessionRequireClientSASLAuth parse false
        enforce.auth.enabled parse false
        allowSaslFailedClients parse false
        kerberos.removeHostFromPrincipal is true
        kerberos.removeRealmFromPrincipal is true
        kerberos.canonicalizeHostNames parse false
        requireKerberosConfig is true
        fips-mode parse true
        ssl.hostnameVerification parse true
        ssl.clientHostnameVerification parse false
        ssl.crl parse false
        ssl.ocsp parse false
        ssl.quorum.hostnameVerification parse true
        ssl.quorum.clientHostnameVerification parse true
        ssl.quorum.crl parse false
        ssl.quorum.ocsp parse false
        """;

    static final String PACKAGE = "org.apache.zookeeper.";
    static URL[] zookeeper;
    static int made = 0;

    public static void main(String[] args) throws Exception {
        zookeeper = jars(true);
        ClassLoader others = new URLClassLoader(jars(false), ClassLoader.getPlatformClassLoader());
        Map<String, String[]> readers = new HashMap<>();
        READERS.lines().map(line -> line.split(" ")).forEach(words -> readers.put(words[0], words));
        Properties clean = (Properties) System.getProperties().clone();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream out = System.out;
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] pair = line.split("\t", -1);
            System.setProperties((Properties) clean.clone());
            if (args.length > 0) {
                out.println("answer\t" + start(others, pair[0], Integer.parseInt(pair[1]), pair[2]));
                continue;
            }
            String[] reader = readers.get(pair[0]);
            out.println("answer\t" + (reader == null ? "unread" : answer(others, reader, pair[1])));
        }
        out.flush();
        System.exit(0); // servers that were started run on
    }

    /** Starts the server of a zoo.cfg on a thread, where it stays until the end of this process. */
    static String start(ClassLoader others, String config, int port, String flags) throws Exception {
        for (String flag : flags.isEmpty() ? new String[0] : flags.split(" ")) {
            String[] pair = flag.split("=", 2);
            System.setProperty(pair[0], pair[1]);
        }
        Configuration.setConfiguration(null); // the JAAS file is read once a process
        URLClassLoader loader = new URLClassLoader(zookeeper, others);
        CountDownLatch ended = new CountDownLatch(1);
        Consumer<Integer> exit = code -> ended.countDown();
        loader.loadClass(PACKAGE + "util.ServiceUtils").getMethod("setSystemExitProcedure", Consumer.class).invoke(null, exit);
        Method main = loader.loadClass(PACKAGE + "server.quorum.QuorumPeerMain").getMethod("main", String[].class);
        Thread server = new Thread(() -> {
            try {
                main.invoke(null, (Object) new String[] {config});
            } catch (ReflectiveOperationException e) {
                ended.countDown();
            }
        });
        server.setContextClassLoader(loader);
        server.start();
        for (int look = 0; look < 1000; look++) {
            if (ended.await(20, TimeUnit.MILLISECONDS)) {
                return "ended";
            } else if (serves(port)) {
                return "up";
            }
        }
        return "neither serves nor ends";
    }

    static boolean serves(int port) {
        try (Socket socket = new Socket(InetAddress.getLoopbackAddress(), port)) {
            socket.setSoTimeout(2000);
            socket.getOutputStream().write("srvr".getBytes(StandardCharsets.US_ASCII));
            return new String(socket.getInputStream().readAllBytes(), StandardCharsets.US_ASCII).contains("Mode:");
        } catch (IOException e) {
            return false;
        }
    }

    /** The class path in two parts: ZooKeeper's own jars, which keep settings, and the others, which need loading once. */
    static URL[] jars(boolean own) throws Exception {
        Object[] found = Arrays.stream(System.getProperty("java.class.path").split(File.pathSeparator))
            .map(File::new)
            .filter(file -> file.getName().startsWith("zookeeper") == own)
            .map(file -> file.toURI())
            .toArray();
        URL[] urls = new URL[found.length];
        for (int i = 0; i < urls.length; i++) {
            urls[i] = ((java.net.URI) found[i]).toURL();
        }
        return urls;
    }

    static String answer(ClassLoader others, String[] reader, String value) throws Exception {
        try (URLClassLoader loader = new URLClassLoader(zookeeper, others)) {
            Thread.currentThread().setContextClassLoader(loader);
            Properties cfg = new Properties();
            String text = "dataDir=data\nclientPort=2181\n" + reader[0] + "=" + value + "\n";
            cfg.load(new ByteArrayInputStream(text.getBytes(StandardCharsets.UTF_8)));
            Class<?> type = loader.loadClass(PACKAGE + "server.quorum.QuorumPeerConfig");
            Object config = type.getConstructor().newInstance();
            type.getMethod("parseProperties", Properties.class).invoke(config, cfg);
            String name = "zookeeper." + reader[0];
            String word = reader[2];
            Object used = switch (reader[1]) {
                case "config" -> follow(type, config, word);
                case "int" -> Integer.getInteger(name, Integer.parseInt(word));
                case "parse" -> Boolean.parseBoolean(System.getProperty(name, word));
                case "is" -> word.equals(System.getProperty(name));
                case "isnt" -> !word.equals(System.getProperty(name));
                default -> follow(loader.loadClass(PACKAGE + reader[1]), null, word);
            };
            return String.valueOf(used);
        } catch (ReflectiveOperationException | LinkageError e) {
            return "refused";
        }
    }

    static Object follow(Class<?> type, Object at, String way) throws ReflectiveOperationException {
        for (String step : way.split("\\.")) {
            Class<?> here = at == null ? type : at.getClass();
            if (step.equals("new")) {
                at = make(here);
            } else if (step.equals("kib")) {
                at = ((Number) at).longValue() / 1024;
            } else if (step.endsWith("()")) {
                Object result = open(method(here, step.substring(0, step.length() - 2))).invoke(at);
                // What sets a field returns nothing: the field is read from the same object.
                at = result == null ? at : result;
            } else {
                at = open(field(here, step)).get(at);
            }
        }
        return at;
    }

    static <T extends AccessibleObject> T open(T member) {
        if (!(member instanceof Method method && method.getDeclaringClass().getName().startsWith("java."))) {
            member.setAccessible(true);
        }
        return member;
    }

    static Method method(Class<?> type, String name) throws NoSuchMethodException {
        for (Class<?> c = type; c != null; c = c.getSuperclass()) {
            for (Method method : c.getDeclaredMethods()) {
                if (method.getName().equals(name) && method.getParameterCount() == 0) {
                    return method;
                }
            }
        }
        throw new NoSuchMethodException(type + "." + name);
    }

    static Field field(Class<?> type, String name) throws NoSuchFieldException {
        for (Class<?> c = type; c != null; c = c.getSuperclass()) {
            for (Field field : c.getDeclaredFields()) {
                if (field.getName().equals(name)) {
                    return field;
                }
            }
        }
        throw new NoSuchFieldException(type + "." + name);
    }

    /** An instance by the shortest constructor, with directories of its own and nothing else. */
    static Object make(Class<?> type) throws ReflectiveOperationException {
        Constructor<?> shortest = Arrays.stream(type.getDeclaredConstructors())
            .min((a, b) -> a.getParameterCount() - b.getParameterCount())
            .orElseThrow();
        Object[] arguments = Arrays.stream(shortest.getParameterTypes()).map(Settings::argument).toArray();
        return open(shortest).newInstance(arguments);
    }

    static Object argument(Class<?> type) {
        if (type == File.class) {
            return new File("made-" + made++);
        } else if (type == int.class) {
            return 20;
        } else if (type == long.class) {
            return 1L;
        } else if (type == boolean.class) {
            return false;
        }
        return null;
    }
}
