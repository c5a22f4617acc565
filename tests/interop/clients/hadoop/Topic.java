import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ElectionNotNeededException;
import org.apache.kafka.common.serialization.StringSerializer;

/** A Kafka client for the topic "orders", whose only partition has replicas on the brokers 0 and 1. */
final class Topic extends Actor {
    private static final TopicPartition PARTITION = new TopicPartition("orders", 0);

    private final Properties settings = new Properties();

    public static void main(String[] args) throws Exception {
        Topic topic = new Topic();
        topic.settings.put("bootstrap.servers", configuration(args).get("brokers"));
        topic.play();
    }

    @Override
    String does(String[] words) throws Exception {
        switch (words[0]) {
            case "create":
                try (Admin admin = Admin.create(settings)) {
                    NewTopic topic = new NewTopic(PARTITION.topic(), Map.of(0, List.of(0, 1)));
                    admin.createTopics(List.of(topic)).all().get();
                }
                return "created";
            case "elect":
                return "elected " + elect(Integer.parseInt(words[1]));
            case "write":
                StringSerializer text = new StringSerializer();
                try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, text, text)) {
                    return "offset " + producer.send(new ProducerRecord<>(PARTITION.topic(), "order")).get().offset();
                }
            default:
                throw new IllegalArgumentException(words[0]);
        }
    }

    /** Asks the controller to make a broker the leader. Returns false if it cannot do that yet. */
    private boolean elect(int broker) throws InterruptedException {
        try (Admin admin = Admin.create(settings)) {
            NewPartitionReassignment order = new NewPartitionReassignment(List.of(broker, 1 - broker));
            admin.alterPartitionReassignments(Map.of(PARTITION, Optional.of(order))).all().get();
            admin.electLeaders(ElectionType.PREFERRED, Set.of(PARTITION)).all().get();
            return true;
        } catch (ExecutionException e) {
            e.printStackTrace();
            // The controller's periodic rebalancing may have elected the broker first.
            return e.getCause() instanceof ElectionNotNeededException;
        }
    }
}
