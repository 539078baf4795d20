import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ConsumerGroupDescription;
import org.apache.kafka.clients.admin.GroupListing;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.GroupType;

/** Tests the consumer group protocol (KIP-848), including online migration from and to the classic protocol. */
public final class ConsumerProtocol {
    private static final String CONSUMER = "group.protocol=consumer";

    @Suite.Test
    public void uniform() {
        Groups.threeMembers(CONSUMER);
    }

    @Suite.Test
    public void range() {
        Groups.threeMembers(CONSUMER, "group.remote.assignor=range");
    }

    @Suite.Test
    public void staticMemberKeepsItsPartitions() {
        String topic = Broker.createTopic(4);
        String group = Broker.uniqueName("group");
        Member staying = new Member(group, topic, CONSUMER, "group.instance.id=stays");
        Member restarting = new Member(group, topic, CONSUMER, "group.instance.id=returns");
        Groups.awaitAssignment(Arrays.asList(staying, restarting), 2, 2);
        Set<Integer> before = new HashSet<>(restarting.partitions);
        restarting.leave();
        Member restarted = new Member(group, topic, CONSUMER, "group.instance.id=returns");
        Broker.eventually("the same partitions", () -> restarted.partitions.equals(before));
        staying.leave();
        restarted.leave();
    }

    @Suite.Test
    public void migratesToConsumerProtocolAndBack() {
        migrate();
    }

    @Suite.Test
    public void cooperativeMembersMigrateBothWays() {
        migrate("partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor");
    }

    /** Starts with two classic members, replaces one with a consumer-protocol member, then removes that member. */
    private static void migrate(String... classic) {
        String topic = Broker.createTopic(4);
        String group = Broker.uniqueName("group");
        List<Member> allMembers = new ArrayList<>();
        try (KafkaProducer<String, String> producer = Broker.producer(); Admin admin = Broker.admin()) {
            fill(producer, topic);
            Member staying = new Member(group, topic, classic);
            Member leaving = new Member(group, topic, classic);
            allMembers.addAll(Arrays.asList(staying, leaving));
            Groups.awaitAssignment(allMembers, 2, 2);
            Broker.equal(GroupType.CLASSIC, type(admin, group), "before");

            Member newer = new Member(group, topic, CONSUMER);
            allMembers.add(newer);
            Groups.awaitAssignment(allMembers, 1, 1, 2);
            Broker.equal(GroupType.CONSUMER, type(admin, group), "with one member of the consumer protocol");
            ConsumerGroupDescription described = Broker.wait(admin.describeConsumerGroups(Arrays.asList(group)).all()).get(group);
            Broker.equal(3, described.members().size(), "members");
            long upgraded = described.members().stream().filter(member -> member.upgraded().equals(Optional.of(true))).count();
            Broker.equal(1L, upgraded, "members of the consumer protocol");
            fill(producer, topic);
            leaving.leave();
            Groups.awaitAssignment(Arrays.asList(staying, newer), 2, 2);
            fill(producer, topic);

            newer.leave();
            Groups.awaitAssignment(Arrays.asList(staying), 4);
            Broker.equal(GroupType.CLASSIC, type(admin, group), "after the last consumer-protocol member left");
            fill(producer, topic);
            Broker.eventually("every record", () -> {
                Set<String> all = new HashSet<>();
                allMembers.forEach(member -> all.addAll(member.seen));
                return all.size() == 160;
            });
        } finally {
            allMembers.forEach(Member::leave);
        }
    }

    private static void fill(KafkaProducer<String, String> producer, String topic) {
        for (int partition = 0; partition < 4; partition++) {
            Broker.send(producer, topic, partition, 10);
        }
    }

    private static GroupType type(Admin admin, String group) {
        for (GroupListing listed : Broker.wait(admin.listGroups().all())) {
            if (listed.groupId().equals(group)) {
                return listed.type().orElse(GroupType.UNKNOWN);
            }
        }
        throw new AssertionError("not listed: " + group);
    }
}
