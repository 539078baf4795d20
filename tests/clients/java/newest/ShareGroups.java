import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Tests share groups (KIP-932) with KafkaShareConsumer. */
public final class ShareGroups {
    private static final String EXPLICIT = "share.acknowledgement.mode=explicit";

    private final String group = Broker.uniqueName("group");
    private final String topic = Broker.createTopic(1);

    @Suite.Test
    public void membersShareOnePartition() {
        fill(3000);
        List<Long> offsets = new ArrayList<>();
        String[] exact = {"share.acquire.mode=record_limit", "max.poll.records=50"};
        try (KafkaShareConsumer<String, String> one = consumer(exact); KafkaShareConsumer<String, String> two = consumer(exact)) {
            Broker.eventually("all records", () -> {
                for (KafkaShareConsumer<String, String> consumer : List.of(one, two)) {
                    consumer.poll(Broker.POLL_TIMEOUT).forEach(record -> offsets.add(record.offset()));
                    commit(consumer);
                }
                return offsets.size() >= 3000;
            });
        }
        Broker.equal(3000, new TreeSet<>(offsets).size(), "distinct records");
        Broker.equal(3000, offsets.size(), "deliveries");
        Broker.eventually("no lag", () -> lag() == 0);
    }

    @Suite.Test
    public void releasedRecordIsDeliveredUpToTheLimit() {
        fill(3);
        List<String> deliveries = new ArrayList<>();
        AcknowledgeType[] verdicts = {AcknowledgeType.ACCEPT, AcknowledgeType.RELEASE, AcknowledgeType.REJECT};
        try (KafkaShareConsumer<String, String> consumer = consumer(EXPLICIT)) {
            Broker.eventually("no lag", () -> {
                for (ConsumerRecord<String, String> record : consumer.poll(Broker.POLL_TIMEOUT)) {
                    deliveries.add(record.offset() + ":" + record.deliveryCount().orElseThrow());
                    consumer.acknowledge(record, verdicts[(int) record.offset()]);
                }
                commit(consumer);
                return lag() == 0;
            });
        }
        deliveries.sort(null);
        Broker.equal(List.of("0:1", "1:1", "1:2", "1:3", "1:4", "1:5", "2:1"), deliveries, "deliveries");
    }

    @Suite.Test
    public void renewedRecordStaysWithItsMember() {
        fill(1);
        List<Short> counts = new ArrayList<>();
        try (KafkaShareConsumer<String, String> consumer = consumer(EXPLICIT)) {
            Broker.eventually("three polls of the record", () -> {
                for (ConsumerRecord<String, String> record : consumer.poll(Broker.POLL_TIMEOUT)) {
                    counts.add(record.deliveryCount().orElseThrow());
                    consumer.acknowledge(record, counts.size() < 3 ? AcknowledgeType.RENEW : AcknowledgeType.ACCEPT);
                }
                commit(consumer);
                return counts.size() == 3;
            });
        }
        Broker.equal("[1, 1, 1]", counts.toString(), "delivery counts");
        Broker.eventually("no lag", () -> lag() == 0);
    }

    @Suite.Test
    public void rejectedAndExhaustedRecordsReachTheDeadLetterQueue() {
        String queue = "dlq." + topic;
        try (Admin admin = Broker.admin()) {
            // Apache Kafka has dead-letter queues from 4.4 on.
            if (Broker.wait(admin.describeFeatures().featureMetadata()).finalizedFeatures().get("share.version").maxVersionLevel() < 2) {
                return;
            }
            NewTopic newTopic = new NewTopic(queue, 1, Broker.NODES).configs(Map.of("errors.deadletterqueue.group.enable", "true"));
            Broker.wait(admin.createTopics(List.of(newTopic)).all());
            Broker.wait(admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), List.of(
                new AlterConfigOp(new ConfigEntry("errors.deadletterqueue.topic.name", queue), AlterConfigOp.OpType.SET),
                new AlterConfigOp(new ConfigEntry("errors.deadletterqueue.copy.record.enable", "true"), AlterConfigOp.OpType.SET)))).all());
        }
        Broker.settle();
        fill(3);
        Map<Long, String> values = new HashMap<>();
        AcknowledgeType[] verdicts = {AcknowledgeType.ACCEPT, AcknowledgeType.REJECT, AcknowledgeType.RELEASE};
        try (KafkaShareConsumer<String, String> consumer = consumer(EXPLICIT)) {
            Broker.eventually("no lag", () -> {
                for (ConsumerRecord<String, String> record : consumer.poll(Broker.POLL_TIMEOUT)) {
                    values.put(record.offset(), record.value());
                    consumer.acknowledge(record, verdicts[(int) record.offset()]);
                }
                commit(consumer);
                return lag() == 0;
            });
        }
        List<String> found = new ArrayList<>();
        try (KafkaConsumer<String, String> consumer = Broker.consumer()) {
            consumer.assign(List.of(new TopicPartition(queue, 0)));
            for (ConsumerRecord<String, String> record : Broker.take(consumer, 2)) {
                record.headers().forEach(header -> found.add(new String(header.value(), StandardCharsets.UTF_8)));
                found.add(record.value());
            }
        }
        Broker.equal(List.of(
            topic, "0", "1", group, "1", "Offset rejected by client.", values.get(1L),
            topic, "0", "2", group, "5", "Offset delivery count exceeded the threshold.", values.get(2L)), found, "headers and values");
    }

    private void fill(int count) {
        try (Admin admin = Broker.admin(); KafkaProducer<String, String> producer = Broker.producer()) {
            Broker.wait(admin.alterShareGroupOffsets(group, Map.of(new TopicPartition(topic, 0), 0L)).all());
            Broker.send(producer, topic, 0, count);
        }
    }

    private KafkaShareConsumer<String, String> consumer(String... pairs) {
        Map<String, Object> settings = Broker.settings("group.id=" + group, "fetch.max.wait.ms=100");
        settings.putAll(Broker.settings(pairs));
        KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        return consumer;
    }

    private static void commit(KafkaShareConsumer<String, String> consumer) {
        consumer.commitSync().forEach((partition, error) -> Broker.isTrue(error.isEmpty(), partition + ": " + error));
    }

    private long lag() {
        try (Admin admin = Broker.admin()) {
            return Broker.wait(admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec())).all())
                .get(group).get(new TopicPartition(topic, 0)).lag().orElse(-1L);
        }
    }
}
