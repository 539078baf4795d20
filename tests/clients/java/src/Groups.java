import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.clients.producer.KafkaProducer;

/**
 * Tests rebalancing with each assignor: three members join, one leaves, and a later member resumes from the committed
 * offsets.
 */
public final class Groups {
    static void threeMembers(String... settings) {
        String topic = Broker.createTopic(6);
        String group = Broker.uniqueName("group");
        List<Member> allMembers = new ArrayList<>();
        try (KafkaProducer<String, String> producer = Broker.producer()) {
            fill(producer, topic);
            allMembers.add(new Member(group, topic, settings));
            awaitAssignment(allMembers, 6);
            allMembers.add(new Member(group, topic, settings));
            allMembers.add(new Member(group, topic, settings));
            awaitAssignment(allMembers, 2, 2, 2);
            fill(producer, topic);
            awaitRecords(allMembers, 120);
            allMembers.get(2).leave();
            awaitAssignment(allMembers.subList(0, 2), 3, 3);
            fill(producer, topic);
            awaitRecords(allMembers, 180);
            allMembers.forEach(Member::leave);
            fill(producer, topic);
        } finally {
            for (Member member : allMembers) {
                member.leave();
            }
        }
        Member later = new Member(group, topic, settings);
        awaitRecords(Arrays.asList(later), 60);
        later.leave();
        Broker.isTrue(later.seen.stream().allMatch(position -> Integer.parseInt(position.split("/")[1]) >= 30), "resumed from the committed offsets: " + later.seen);
    }

    private static void fill(KafkaProducer<String, String> producer, String topic) {
        for (int partition = 0; partition < 6; partition++) {
            Broker.send(producer, topic, partition, 10);
        }
    }

    private static void awaitRecords(List<Member> members, int count) {
        Broker.eventually(count + " records", () -> {
            Set<String> all = new HashSet<>();
            members.forEach(member -> all.addAll(member.seen));
            return all.size() >= count;
        });
    }

    static void awaitAssignment(List<Member> members, Integer... sizes) {
        Broker.eventually("assignment sizes " + Arrays.toString(sizes), () -> {
            List<Integer> actual = members.stream().map(member -> member.partitions.size()).sorted().collect(Collectors.toList());
            return actual.equals(Arrays.asList(sizes));
        });
    }

    @Suite.Test
    public void range() {
        threeMembers("partition.assignment.strategy=org.apache.kafka.clients.consumer.RangeAssignor");
    }

    @Suite.Test
    public void roundRobin() {
        threeMembers("partition.assignment.strategy=org.apache.kafka.clients.consumer.RoundRobinAssignor");
    }

    @Suite.Test
    public void sticky() {
        threeMembers("partition.assignment.strategy=org.apache.kafka.clients.consumer.StickyAssignor");
    }

    @Suite.Test
    public void defaults() {
        threeMembers();
    }
}
