import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.Collection;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.stream.Collectors;
import java.util.stream.Stream;

import org.apache.kafka.common.Uuid;
import org.apache.kafka.coordinator.group.api.assignor.ConsumerGroupPartitionAssignor;
import org.apache.kafka.coordinator.group.api.assignor.GroupSpec;
import org.apache.kafka.coordinator.group.api.assignor.MemberAssignment;
import org.apache.kafka.coordinator.group.api.assignor.MemberSubscription;
import org.apache.kafka.coordinator.group.api.assignor.SubscribedTopicDescriber;
import org.apache.kafka.coordinator.group.api.assignor.SubscriptionType;
import org.apache.kafka.coordinator.group.assignor.RangeAssignor;
import org.apache.kafka.coordinator.group.assignor.UniformAssignor;

/**
 * Assigns partitions with Kafka's own assignors, a group a line: "uniform 4,10 a/-/0,1/0:0,1;1:3 b/instance/1/". After
 * the assignor come the partition counts of the topics, then the members with instance id, topics and present partitions.
 */
public class AssignorOracle {
    record Member(Optional<String> instanceId, Set<Uuid> subscribedTopicIds, Map<Uuid, Set<Integer>> partitions)
        implements MemberSubscription, MemberAssignment {
        @Override
        public Optional<String> rackId() {
            return Optional.empty();
        }
    }

    record Group(Map<String, Member> members) implements GroupSpec {
        @Override
        public Collection<String> memberIds() {
            return members.keySet();
        }

        @Override
        public SubscriptionType subscriptionType() {
            long subscriptions = members.values().stream().map(Member::subscribedTopicIds).distinct().count();
            return subscriptions > 1 ? SubscriptionType.HETEROGENEOUS : SubscriptionType.HOMOGENEOUS;
        }

        @Override
        public boolean isPartitionAssigned(Uuid topic, int partition) {
            return members.values().stream()
                .anyMatch(member -> member.partitions().getOrDefault(topic, Set.of()).contains(partition));
        }

        @Override
        public boolean isPartitionAssignable(Uuid topic, int partition) {
            return true;
        }

        @Override
        public MemberSubscription memberSubscription(String id) {
            return members.get(id);
        }

        @Override
        public MemberAssignment memberAssignment(String id) {
            return members.get(id);
        }
    }

    record Topics(int[] counts) implements SubscribedTopicDescriber {
        @Override
        public int numPartitions(Uuid topic) {
            return counts[(int) topic.getLeastSignificantBits()];
        }

        @Override
        public Set<String> racksForPartition(Uuid topic, int partition) {
            return Set.of();
        }
    }

    static Set<Integer> numbers(String text) {
        return Stream.of(text.split(",")).filter(each -> !each.isEmpty()).map(Integer::valueOf)
            .collect(Collectors.toCollection(TreeSet::new));
    }

    /** Sets and maps of such small ids, ordered or not, are gone through in ascending order. */
    static Uuid id(int topic) {
        return new Uuid(0, topic);
    }

    static Member member(String[] parts) {
        Map<Uuid, Set<Integer>> partitions = new TreeMap<>();
        for (String ofTopic : parts[3].split(";")) {
            if (!ofTopic.isEmpty()) {
                String[] topic = ofTopic.split(":");
                partitions.put(id(Integer.parseInt(topic[0])), numbers(topic[1]));
            }
        }
        Set<Uuid> topics = numbers(parts[2]).stream().map(AssignorOracle::id).collect(Collectors.toCollection(TreeSet::new));
        Optional<String> instance = parts[1].equals("-") ? Optional.empty() : Optional.of(parts[1]);
        return new Member(instance, topics, Collections.unmodifiableMap(partitions));
    }

    static String text(Map<Uuid, Set<Integer>> partitions) {
        return new TreeMap<>(partitions).entrySet().stream()
            .map(topic -> topic.getKey().getLeastSignificantBits() + ":" + new TreeSet<>(topic.getValue()).stream()
                .map(String::valueOf).collect(Collectors.joining(",")))
            .collect(Collectors.joining(";"));
    }

    public static void main(String[] arguments) throws IOException {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            ConsumerGroupPartitionAssignor assignor =
                words[0].equals("range") ? new RangeAssignor() : new UniformAssignor();
            Map<String, Member> members = new LinkedHashMap<>();
            for (int i = 2; i < words.length; i++) {
                String[] parts = words[i].split("/", -1);
                members.put(parts[0], member(parts));
            }
            int[] counts = Stream.of(words[1].split(",")).mapToInt(Integer::parseInt).toArray();
            Map<String, MemberAssignment> assigned = assignor.assign(new Group(members), new Topics(counts)).members();
            System.out.println(members.keySet().stream()
                .map(id -> id + "/" + (assigned.containsKey(id) ? text(assigned.get(id).partitions()) : ""))
                .collect(Collectors.joining(" ")));
        }
    }
}
