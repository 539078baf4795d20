import java.util.HashMap;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Produces lines of random words until stopped, and counts the words. The producer is idempotent, so each line is
 * written once even if the broker restarts.
 */
final class LineProducer implements AutoCloseable {
    private static final int WORDS = 60;
    private static final int WORDS_PER_LINE = 3;
    private static final int LINES_PER_BATCH = 10;
    private static final long PAUSE_MS = 25;

    private final Map<String, Long> words = new TreeMap<>();
    private final KafkaProducer<String, String> producer;
    private final String topic;
    private final Random random;
    private final Thread thread = new Thread(this::write, "lines");
    private volatile boolean stopping;
    private volatile Throwable failure;

    LineProducer(String broker, String topic, long seed) {
        Map<String, Object> settings = new HashMap<>();
        settings.put("bootstrap.servers", broker);
        settings.put("enable.idempotence", "true");
        settings.put("acks", "all");
        producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        this.topic = topic;
        random = new Random(seed);
        thread.setDaemon(true);
        thread.start();
    }

    private void write() {
        try {
            while (!stopping) {
                Future<RecordMetadata> last = null;
                for (int line = 0; line < LINES_PER_BATCH; line++) {
                    last = producer.send(new ProducerRecord<>(topic, Integer.toString(random.nextInt()), line()));
                }
                last.get(); // keeps in-flight batches within the broker's deduplication window
                Thread.sleep(PAUSE_MS);
            }
            producer.flush();
        } catch (Throwable thrown) {
            failure = thrown;
        }
    }

    private String line() {
        StringBuilder line = new StringBuilder();
        for (int number = 0; number < WORDS_PER_LINE; number++) {
            String word = "word-" + random.nextInt(WORDS);
            words.merge(word, 1L, Long::sum);
            line.append(number == 0 ? "" : " ").append(word);
        }
        return line.toString();
    }

    /** Stops producing and returns the number of occurrences of each word. */
    Map<String, Long> stop() throws InterruptedException {
        stopping = true;
        thread.join(30000);
        if (thread.isAlive() || failure != null) {
            throw new AssertionError("failed to write the input lines", failure);
        }
        return words;
    }

    @Override
    public void close() {
        stopping = true;
        producer.close();
    }
}
