import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Client factories and assertions for the broker under test. Settings are passed as {@code "key=value"}. */
public final class Broker {
    static final Duration POLL_TIMEOUT = Duration.ofMillis(100);
    static final long TIMEOUT_MS = 30000;

    /** The number of brokers, which is also the replication factor. */
    static final short NODES = Short.parseShort(System.getenv().getOrDefault("NODES", "1"));

    static String address;
    static String release;

    static boolean isRelease20() {
        return release.startsWith("2.0");
    }

    static String uniqueName(String prefix) {
        return String.format("%s-%08x", prefix, ThreadLocalRandom.current().nextInt());
    }

    /**
     * Waits for a metadata change to propagate. SETTLE_MS is set only for Apache Kafka, which lacks read-your-writes.
     */
    static void settle() {
        try {
            Thread.sleep(Long.parseLong(System.getenv().getOrDefault("SETTLE_MS", "0")));
        } catch (InterruptedException interrupted) {
            throw new IllegalStateException(interrupted);
        }
    }

    static Map<String, Object> settings(String... pairs) {
        Map<String, Object> settings = new HashMap<>();
        settings.put("bootstrap.servers", address);
        for (String pair : pairs) {
            int equals = pair.indexOf('=');
            settings.put(pair.substring(0, equals), pair.substring(equals + 1));
        }
        return settings;
    }

    static AdminClient admin() {
        return AdminClient.create(settings());
    }

    /**
     * Defaults to acks=all, as newer clients do: records above the high watermark can be neither consumed nor deleted.
     */
    static KafkaProducer<String, String> producer(String... pairs) {
        Map<String, Object> settings = settings("acks=all");
        settings.putAll(settings(pairs));
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> consumer(String... pairs) {
        Map<String, Object> settings = settings("auto.offset.reset=earliest", "fetch.max.wait.ms=100",
            "heartbeat.interval.ms=300", "enable.auto.commit=false");
        settings.putAll(settings(pairs));
        if ("consumer".equals(settings.get("group.protocol"))) {
            settings.remove("heartbeat.interval.ms"); // the broker sets it in this protocol
        }
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    /** Creates a uniquely named topic. Configs are passed as {@code "key=value"}. */
    static String createTopic(int partitions, String... configs) {
        String topic = uniqueName("topic");
        Map<String, String> topicConfigs = new HashMap<>();
        for (String config : configs) {
            topicConfigs.put(config.split("=")[0], config.split("=")[1]);
        }
        topicConfigs.putIfAbsent("retention.ms", "-1"); // keeps records with old timestamps from expiring during a test
        try (AdminClient admin = admin()) {
            wait(admin.createTopics(Collections.singleton(new NewTopic(topic, partitions, NODES).configs(topicConfigs))).all());
        }
        settle();
        return topic;
    }

    static <T> T wait(Future<T> future) {
        try {
            return future.get(TIMEOUT_MS, TimeUnit.MILLISECONDS);
        } catch (ExecutionException failed) {
            if (failed.getCause() instanceof RuntimeException) {
                throw (RuntimeException) failed.getCause();
            }
            throw new AssertionError(failed.getCause());
        } catch (Exception failed) {
            throw new AssertionError(failed);
        }
    }

    static List<RecordMetadata> send(Producer<String, String> producer, String topic, int partition, int count) {
        List<Future<RecordMetadata>> sent = new ArrayList<>();
        for (int number = 0; number < count; number++) {
            String value = "value " + number + " of many words that are alike";
            sent.add(producer.send(new ProducerRecord<>(topic, partition, "key-" + number, value)));
        }
        List<RecordMetadata> acknowledged = new ArrayList<>();
        for (Future<RecordMetadata> future : sent) {
            acknowledged.add(wait(future));
        }
        return acknowledged;
    }

    static String fill(int count) {
        String topic = createTopic(1);
        try (Producer<String, String> producer = producer()) {
            send(producer, topic, 0, count);
        }
        return topic;
    }

    /** Polls for the next records and asserts that exactly {@code count} arrive. */
    static List<ConsumerRecord<String, String>> take(Consumer<String, String> consumer, int count) {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        long deadline = System.currentTimeMillis() + TIMEOUT_MS;
        while (records.size() < count && System.currentTimeMillis() < deadline) {
            consumer.poll(POLL_TIMEOUT).forEach(records::add);
        }
        equal(count, records.size(), "records");
        return records;
    }

    static List<Long> offsets(List<ConsumerRecord<String, String>> records) {
        List<Long> offsets = new ArrayList<>();
        records.forEach(record -> offsets.add(record.offset()));
        return offsets;
    }

    static List<Long> range(long from, long to) {
        List<Long> numbers = new ArrayList<>();
        for (long number = from; number < to; number++) {
            numbers.add(number);
        }
        return numbers;
    }

    static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    static void equal(Object expected, Object actual, String description) {
        boolean same = expected instanceof Number && actual instanceof Number
            ? ((Number) expected).longValue() == ((Number) actual).longValue()
            : java.util.Objects.equals(expected, actual);
        if (!same) {
            throw new AssertionError(description + ": expected " + expected + ", got " + actual);
        }
    }

    static void isTrue(boolean condition, String description) {
        if (!condition) {
            throw new AssertionError("not true: " + description);
        }
    }

    interface ThrowingRunnable {
        void run() throws Exception;
    }

    static void assertThrows(Class<? extends Throwable> expected, ThrowingRunnable action) {
        Throwable actual = null;
        try {
            action.run();
        } catch (Throwable thrown) {
            actual = thrown;
        }
        if (actual instanceof ExecutionException) {
            actual = actual.getCause();
        }
        if (actual == null || !expected.isInstance(actual)) {
            throw new AssertionError("expected " + expected.getSimpleName() + ", got " + actual);
        }
    }

    static void eventually(String description, BooleanSupplier condition) {
        long deadline = System.currentTimeMillis() + TIMEOUT_MS;
        while (!condition.getAsBoolean()) {
            isTrue(System.currentTimeMillis() < deadline, description);
            try {
                Thread.sleep(20);
            } catch (InterruptedException interrupted) {
                throw new IllegalStateException(interrupted);
            }
        }
    }

    /** Calls the first of the named methods that exists in this release. Some were renamed between 2.0 and 4.0. */
    @SuppressWarnings("unchecked")
    static <T> T invokeFirst(Object target, String... names) {
        for (String name : names) {
            try {
                Method method = target.getClass().getMethod(name);
                method.setAccessible(true);
                return (T) method.invoke(target);
            } catch (NoSuchMethodException missing) {
                continue;
            } catch (ReflectiveOperationException failed) {
                throw new AssertionError(failed);
            }
        }
        throw new AssertionError("none of " + String.join(", ", names) + " on " + target.getClass());
    }

    private Broker() {
    }
}
