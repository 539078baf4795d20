import java.util.Arrays;
import java.util.HashSet;
import java.util.Set;

/** Tests group features added after 2.0: incremental rebalancing (KIP-429) and static membership (KIP-345). */
public final class NewerGroups {
    @Suite.Test
    public void cooperativeSticky() {
        Groups.threeMembers("partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor");
    }

    @Suite.Test
    public void staticMemberKeepsItsPartitions() {
        String topic = Broker.createTopic(4);
        String group = Broker.uniqueName("group");
        Member staying = new Member(group, topic, "group.instance.id=stays");
        Member restarting = new Member(group, topic, "group.instance.id=returns");
        Groups.awaitAssignment(Arrays.asList(staying, restarting), 2, 2);
        Set<Integer> before = new HashSet<>(restarting.partitions);
        Set<Integer> others = new HashSet<>(staying.partitions);
        restarting.leave();
        Member restarted = new Member(group, topic, "group.instance.id=returns");
        Broker.eventually("the same partitions", () -> restarted.partitions.equals(before));
        Broker.equal(others, new HashSet<>(staying.partitions), "the other member's partitions");
        staying.leave();
        restarted.leave();
    }

    @Suite.Test
    public void staticMembersShare() {
        String topic = Broker.createTopic(3);
        String group = Broker.uniqueName("group");
        Member[] members = new Member[3];
        for (int number = 0; number < 3; number++) {
            members[number] = new Member(group, topic, "group.instance.id=static-" + number);
        }
        Groups.awaitAssignment(Arrays.asList(members), 1, 1, 1);
        for (Member member : members) {
            member.leave();
        }
    }
}
