import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.net.SocketFactory;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.ha.protocolPB.HAServiceProtocolClientSideTranslatorPB;
import org.apache.hadoop.ha.protocolPB.ZKFCProtocolClientSideTranslatorPB;
import org.apache.hadoop.yarn.api.impl.pb.client.ApplicationClientProtocolPBClientImpl;
import org.apache.hadoop.yarn.api.protocolrecords.GetApplicationsRequest;
import org.apache.hadoop.yarn.api.protocolrecords.GetNewApplicationRequest;
import org.apache.hadoop.yarn.api.protocolrecords.SubmitApplicationRequest;
import org.apache.hadoop.yarn.api.records.ApplicationSubmissionContext;
import org.apache.hadoop.yarn.api.records.ContainerLaunchContext;
import org.apache.hadoop.yarn.api.records.YarnApplicationState;
import org.apache.hadoop.yarn.util.Records;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;

/**
 * Makes the calls of "hdfs haadmin", "yarn application" and similar commands, without a new JVM for each. It answers
 * HTTP requests for /PROGRAM/INSTANCE/ACTION[/NAME], and never connects to the ensemble itself.
 */
final class ClusterClient {
    private static final int TIMEOUT_MS = 120_000;
    private static final Configuration CONF = new Configuration();

    public static void main(String[] args) throws IOException {
        CONF.setInt("ipc.client.connect.max.retries", 0);
        HttpServer server = HttpServer.create(new InetSocketAddress("localhost", 8000), 0);
        server.createContext("/", ClusterClient::answer);
        server.start();
    }

    private static void answer(HttpExchange exchange) throws IOException {
        String reply;
        int status = 200;
        try {
            reply = call(exchange.getRequestURI().getPath().substring(1).split("/"));
        } catch (Exception e) {
            reply = e.toString();
            status = 500;
        }
        exchange.sendResponseHeaders(status, 0);
        exchange.getResponseBody().write((reply + "\n").getBytes(StandardCharsets.UTF_8));
        exchange.close();
    }

    private static String call(String[] words) throws Exception {
        int instance = Integer.parseInt(words[1]);
        return switch (words[0] + " " + words[2]) {
            case "namenode state" -> state(hdfsAddress(instance, 8020));
            case "namenode create" -> String.valueOf(files(instance).mkdirs(new Path("/" + words[3])));
            case "namenode list" -> lines(Stream.of(files(instance).listStatus(new Path("/"))).map(f -> f.getPath().getName()));
            case "zkfc failover" -> failOverTo(instance);
            case "resourcemanager state" -> state(yarnAddress(instance, 8033));
            case "resourcemanager create" -> submit(instance, words[3]);
            case "resourcemanager list" -> storedApplications(instance);
            case "kafka create" -> createTopic(words[3]);
            case "kafka list" -> topics();
            default -> throw new IllegalArgumentException(String.join("/", words));
        };
    }

    private static String lines(Stream<String> names) {
        return names.sorted().collect(Collectors.joining("\n"));
    }

    private static InetSocketAddress hdfsAddress(int instance, int usualPort) {
        return new InetSocketAddress("localhost", 10_000 * instance + usualPort);
    }

    private static InetSocketAddress yarnAddress(int instance, int port) {
        return new InetSocketAddress("127.0.0." + instance, port);
    }

    private static String state(InetSocketAddress address) throws IOException {
        try (var service = new HAServiceProtocolClientSideTranslatorPB(address, CONF, SocketFactory.getDefault(), TIMEOUT_MS)) {
            return service.getServiceStatus().getState().toString();
        }
    }

    private static FileSystem files(int instance) throws IOException {
        return FileSystem.get(URI.create("hdfs://localhost:" + hdfsAddress(instance, 8020).getPort()), CONF);
    }

    /** The other ZKFC ends its session, and this one has to win the lock. */
    private static String failOverTo(int instance) throws IOException {
        InetSocketAddress address = hdfsAddress(instance, 8019);
        try (var zkfc = new ZKFCProtocolClientSideTranslatorPB(address, CONF, SocketFactory.getDefault(), TIMEOUT_MS)) {
            zkfc.gracefulFailover();
            return "failed over";
        }
    }

    /** An unmanaged master needs no NodeManager. */
    private static String submit(int instance, String name) throws Exception {
        try (var yarn = new ApplicationClientProtocolPBClientImpl(1, yarnAddress(instance, 8032), CONF)) {
            ApplicationSubmissionContext context = Records.newRecord(ApplicationSubmissionContext.class);
            context.setApplicationId(yarn.getNewApplication(GetNewApplicationRequest.newInstance()).getApplicationId());
            context.setApplicationName(name);
            context.setUnmanagedAM(true);
            context.setAMContainerSpec(Records.newRecord(ContainerLaunchContext.class));
            yarn.submitApplication(SubmitApplicationRequest.newInstance(context));
            return context.getApplicationId().toString();
        }
    }

    private static String storedApplications(int instance) throws Exception {
        try (var yarn = new ApplicationClientProtocolPBClientImpl(1, yarnAddress(instance, 8032), CONF)) {
            return lines(yarn.getApplications(GetApplicationsRequest.newInstance()).getApplicationList().stream()
                .filter(report -> report.getYarnApplicationState().compareTo(YarnApplicationState.NEW_SAVING) > 0)
                .map(report -> report.getName()));
        }
    }

    private static Admin kafka() {
        return Admin.create(Map.of("bootstrap.servers", "localhost:9092", "request.timeout.ms", TIMEOUT_MS));
    }

    private static String createTopic(String name) throws Exception {
        try (Admin kafka = kafka()) {
            kafka.createTopics(List.of(new NewTopic(name, 1, (short) 1))).all().get();
            return name;
        }
    }

    private static String topics() throws Exception {
        try (Admin kafka = kafka()) {
            return lines(kafka.listTopics().names().get().stream());
        }
    }
}
