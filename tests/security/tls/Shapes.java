import java.io.BufferedReader;
import java.io.File;
import java.io.FileOutputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.Socket;
import java.security.KeyStore;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.FutureTask;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLServerSocket;
import javax.net.ssl.SSLSocket;
import org.apache.zookeeper.common.QuorumX509Util;

/**
 * Performs handshakes with the key and trust managers of a ZooKeeper member. Reads one command per line, and
 * answers "= ok" or "= " followed by the error.
 *
 * <pre>
 * merge STORE TYPE NAME...                 writes the keys in the files NAME.p12 to one store
 * dial VERSION TRUST KEY PORT              connects to a local port
 * pair VERSION TRUST KEY ACCEPTING_KEY     connects to another ZooKeeper endpoint
 * </pre>
 */
public class Shapes {
    private static final String PASSWORD = "changeit";
    private static final int TIMEOUT_MS = 60000;
    private static final Map<String, SSLContext> CONTEXTS = new HashMap<>();

    public static void main(String[] args) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] words = line.split(" ");
            try {
                if (words[0].equals("merge")) {
                    merge(words);
                } else if (words[0].equals("dial")) {
                    dial(words[1], context(words[2], words[3]), Integer.parseInt(words[4]));
                } else {
                    pair(words[1], context(words[2], words[3]), context(words[2], words[4]));
                }
                System.out.println("= ok");
            } catch (Exception e) {
                System.out.println("= " + e);
            }
        }
        System.exit(0);
    }

    private static void merge(String[] words) throws Exception {
        char[] password = PASSWORD.toCharArray();
        KeyStore store = KeyStore.getInstance(words[2]);
        store.load(null, null);
        for (int i = 3; i < words.length; i++) {
            KeyStore source = KeyStore.getInstance(new File(words[i] + ".p12"), password);
            store.setKeyEntry("key" + i, source.getKey("own", password), password, source.getCertificateChain("own"));
            store.setCertificateEntry("ca" + i, source.getCertificateChain("own")[1]);
        }
        try (OutputStream out = new FileOutputStream(words[1])) {
            store.store(out, password);
        }
    }

    private static SSLContext context(String trust, String key) throws Exception {
        String name = trust + " " + key;
        if (!CONTEXTS.containsKey(name)) {
            configure("trustStore", trust);
            configure("keyStore", key);
            try (QuorumX509Util util = new QuorumX509Util()) {
                CONTEXTS.put(name, util.getDefaultSSLContext());
            }
        }
        return CONTEXTS.get(name);
    }

    private static void configure(String store, String file) {
        boolean plain = file.endsWith(".pem") && !file.startsWith("encrypted");
        System.setProperty("zookeeper.ssl.quorum." + store + ".location", file);
        System.setProperty("zookeeper.ssl.quorum." + store + ".password", plain ? "" : PASSWORD);
    }

    private static void dial(String version, SSLContext context, int port) throws Exception {
        try (SSLSocket socket = (SSLSocket) context.getSocketFactory().createSocket("localhost", port)) {
            socket.setEnabledProtocols(new String[] {version});
            socket.setSoTimeout(TIMEOUT_MS);
            socket.setTcpNoDelay(true);
            if (socket.getInputStream().read() != 1) {
                throw new IllegalStateException("the peer closed the connection");
            }
            socket.getSession().invalidate();
        }
    }

    private static void pair(String version, SSLContext connecting, SSLContext accepting) throws Exception {
        try (SSLServerSocket listener = (SSLServerSocket)
                accepting.getServerSocketFactory().createServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            listener.setNeedClientAuth(true);
            new Thread(new FutureTask<>(() -> {
                try (Socket socket = listener.accept()) {
                    socket.setSoTimeout(TIMEOUT_MS);
                    socket.setTcpNoDelay(true);
                    socket.getOutputStream().write(1);
                    return socket.getInputStream().read();
                }
            })).start();
            dial(version, connecting, listener.getLocalPort());
        }
    }
}
