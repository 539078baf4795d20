import java.time.Duration;
import java.util.Arrays;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/**
 * The Streams application under test. Counts the words of one topic into another, exactly once, through a repartition
 * topic and a state store with a changelog. The store's cache is disabled, so each input word produces one update and a
 * duplicated or lost word is visible in the output.
 * Usage: {@code WordCount HOST:PORT APPLICATION STATE-DIRECTORY LINES COUNTS PROTOCOL}
 */
public final class WordCount {
    public static void main(String[] args) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(args[3])
            .flatMapValues(line -> Arrays.asList(line.split(" ")))
            .groupBy((key, word) -> word, Grouped.as("by-word"))
            .count(Materialized.as("counts"))
            .toStream()
            .to(args[4], Produced.with(Serdes.String(), Serdes.Long()));
        KafkaStreams streams = new KafkaStreams(builder.build(), settings(args[0], args[1], args[2], args[5]));
        // No broker failure may be fatal to the application. If one is, the exit status reports it to the test.
        streams.setStateListener((now, before) -> {
            if (now == KafkaStreams.State.ERROR) {
                Runtime.getRuntime().halt(1);
            }
        });
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(Duration.ofSeconds(15))));
        streams.start();
    }

    private static Properties settings(String broker, String application, String stateDirectory, String protocol) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", broker);
        settings.put("application.id", application);
        settings.put("state.dir", stateDirectory);
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("num.stream.threads", "2");
        settings.put("statestore.cache.max.bytes", "0");
        settings.put("commit.interval.ms", "200");
        settings.put("default.key.serde", Serdes.StringSerde.class.getName());
        settings.put("default.value.serde", Serdes.StringSerde.class.getName());
        settings.put("consumer.auto.offset.reset", "earliest");
        // Short timeouts let the broker detect a killed instance and abort its transaction within seconds.
        settings.put("producer.transaction.timeout.ms", "3000");
        if (protocol.equals("classic")) {
            settings.put("consumer.session.timeout.ms", "2000");
            settings.put("consumer.heartbeat.interval.ms", "300");
        } else {
            settings.put("group.protocol", protocol); // the broker sets the session timeout
        }
        return settings;
    }

    private WordCount() {
    }
}
