import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Deserializer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Reads a topic from the start with read_committed isolation, and detects open and aborted transactions. */
final class CommittedReader<V> implements AutoCloseable {
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(50);

    private final KafkaConsumer<String, V> committed;
    private final KafkaConsumer<String, V> uncommitted;
    private final List<TopicPartition> partitions;
    private final Consumer<ConsumerRecord<String, V>> onRecord;
    private long count;
    private Map<TopicPartition, Long> markedOffsets = new HashMap<>();

    /** @param onRecord called for each committed record */
    CommittedReader(String broker, String topic, Deserializer<V> values, Consumer<ConsumerRecord<String, V>> onRecord) {
        this.onRecord = onRecord;
        committed = consumer(broker, "read_committed", values);
        uncommitted = consumer(broker, "read_uncommitted", values);
        partitions = committed.partitionsFor(topic).stream()
            .map(info -> new TopicPartition(topic, info.partition())).collect(Collectors.toList());
        committed.assign(partitions);
        committed.seekToBeginning(partitions);
    }

    private static <V> KafkaConsumer<String, V> consumer(String broker, String isolation, Deserializer<V> values) {
        Map<String, Object> settings = new HashMap<>();
        settings.put("bootstrap.servers", broker);
        settings.put("isolation.level", isolation);
        settings.put("fetch.max.wait.ms", "50");
        settings.put("enable.auto.commit", "false");
        return new KafkaConsumer<>(settings, new StringDeserializer(), values);
    }

    /** Processes the available records and returns the total read so far. */
    long poll() {
        for (ConsumerRecord<String, V> record : committed.poll(POLL_TIMEOUT)) {
            onRecord.accept(record);
            count++;
        }
        return count;
    }

    /** Whether any partition's last stable offset is behind its end offset. */
    boolean hasOpenTransaction() {
        // Read the end offsets first: a record below them that is still unstable afterwards was in an open transaction
        // the whole time.
        Map<TopicPartition, Long> ends = uncommitted.endOffsets(partitions);
        Map<TopicPartition, Long> stable = committed.endOffsets(partitions);
        return partitions.stream().anyMatch(partition -> ends.get(partition) > stable.get(partition));
    }

    boolean isAtEnd() {
        Map<TopicPartition, Long> ends = uncommitted.endOffsets(partitions);
        return partitions.stream().allMatch(partition -> committed.position(partition) == ends.get(partition));
    }

    /** Saves the current end offsets, including records of open transactions. */
    void mark() {
        markedOffsets = uncommitted.endOffsets(partitions);
    }

    /** Whether all transactions up to the mark are complete and their committed records have been read. */
    boolean isPastMark() {
        return markedOffsets.keySet().stream().allMatch(partition -> committed.position(partition) >= markedOffsets.get(partition));
    }

    /** Counts the records hidden from a read_committed consumer. Valid only after the whole topic has been read. */
    long aborted() {
        uncommitted.assign(partitions);
        uncommitted.seekToBeginning(partitions);
        Map<TopicPartition, Long> ends = uncommitted.endOffsets(partitions);
        long all = 0;
        while (partitions.stream().anyMatch(partition -> uncommitted.position(partition) < ends.get(partition))) {
            all += uncommitted.poll(POLL_TIMEOUT).count();
        }
        return all - count;
    }

    @Override
    public void close() {
        committed.close();
        uncommitted.close();
    }
}
