import java.util.Arrays;
import java.util.Collections;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;

/** Creates topics with the default replication factor. */
final class Topics {
    static void create(String broker, int partitions, String... names) throws Exception {
        try (Admin admin = Admin.create(Collections.singletonMap("bootstrap.servers", broker))) {
            admin.createTopics(Arrays.stream(names).map(name -> new NewTopic(name, Optional.of(partitions), Optional.empty())).collect(Collectors.toList()))
                .all().get(30, TimeUnit.SECONDS);
            // Apache Kafka acknowledges topic creation before its metadata has the topic.
            Harness.until("the topics are in the metadata", () -> {
                try {
                    return admin.describeTopics(Arrays.asList(names)).allTopicNames().get(30, TimeUnit.SECONDS).size() == names.length;
                } catch (java.util.concurrent.ExecutionException notReady) {
                    return false;
                }
            });
        }
    }

    private Topics() {
    }
}
