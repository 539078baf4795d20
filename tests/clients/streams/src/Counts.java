import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.serialization.LongDeserializer;

/** Reads the committed counts and checks that each word's count goes 1, 2, 3 and so on. */
final class Counts implements AutoCloseable {
    final CommittedReader<Long> reader;
    /** The latest count of each word. */
    final Map<String, Long> words = new TreeMap<>();
    private final List<String> violations = new ArrayList<>();

    Counts(String broker, String name) {
        reader = new CommittedReader<>(broker, name, new LongDeserializer(), this::onRecord);
    }

    private void onRecord(ConsumerRecord<String, Long> update) {
        long before = words.getOrDefault(update.key(), 0L);
        if (update.value() != before + 1) {
            String where = update.partition() + "/" + update.offset();
            violations.add(update.key() + " went from " + before + " to " + update.value() + " at " + where);
        }
        words.put(update.key(), update.value());
    }

    void check() {
        if (!violations.isEmpty()) {
            throw new AssertionError(violations.size() + " updates out of sequence, starting with: " + violations.subList(0, Math.min(5, violations.size())));
        }
    }

    @Override
    public void close() {
        reader.close();
    }
}
