import java.util.Collection;
import java.util.Collections;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;

/** A consumer group member that polls on its own thread and auto-commits. */
final class Member implements ConsumerRebalanceListener {
    /** For the subscribe overloads that require a listener. */
    static final class NoOpListener implements ConsumerRebalanceListener {
        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
        }

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
        }
    }

    final Set<String> seen = ConcurrentHashMap.newKeySet();
    final Set<Integer> partitions = ConcurrentHashMap.newKeySet();
    volatile Throwable failure;
    private volatile boolean running = true;
    private final KafkaConsumer<String, String> consumer;
    private final Thread thread;

    Member(String group, String topic, String... settings) {
        String[] all = new String[settings.length + 3];
        System.arraycopy(settings, 0, all, 3, settings.length);
        all[0] = "group.id=" + group;
        all[1] = "enable.auto.commit=true";
        all[2] = "auto.commit.interval.ms=200";
        consumer = Broker.consumer(all);
        thread = new Thread(() -> pollLoop(topic));
        thread.setDaemon(true);
        thread.start();
    }

    private void pollLoop(String topic) {
        try {
            consumer.subscribe(Collections.singleton(topic), this);
            while (running) {
                for (ConsumerRecord<String, String> record : consumer.poll(Broker.POLL_TIMEOUT)) {
                    seen.add(record.partition() + "/" + record.offset());
                }
            }
        } catch (Throwable thrown) {
            failure = thrown;
        } finally {
            consumer.close();
        }
    }

    void leave() {
        running = false;
        try {
            thread.join(Broker.TIMEOUT_MS);
        } catch (InterruptedException interrupted) {
            throw new IllegalStateException(interrupted);
        }
        if (failure != null) {
            throw new AssertionError("a member failed", failure);
        }
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
        partitions.removeAll(partitionIds(revoked));
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
        partitions.addAll(partitionIds(assigned));
    }

    private static Set<Integer> partitionIds(Collection<TopicPartition> topicPartitions) {
        return topicPartitions.stream().map(TopicPartition::partition).collect(Collectors.toSet());
    }
}
