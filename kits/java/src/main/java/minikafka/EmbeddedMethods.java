package minikafka;

import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Function;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.springframework.kafka.test.core.BrokerAddress;

/** The methods of EmbeddedKafkaBroker. {@link MiniKafkaBroker} finds them by their names and parameter types. */
final class EmbeddedMethods {
  private static final Duration ASSIGNMENT_TIMEOUT = Duration.ofSeconds(60);
  private final Cluster cluster;
  private final int partitions;
  private final Set<String> topics;

  EmbeddedMethods(Cluster cluster, int partitions, Set<String> topics) {
    this.cluster = cluster;
    this.partitions = partitions;
    this.topics = topics;
  }

  String getBrokersAsString() { return cluster.bootstrap(); }
  BrokerAddress[] getBrokerAddresses() { return Arrays.stream(cluster.bootstrap().split(",")).map(BrokerAddress::fromAddress).toArray(BrokerAddress[]::new); }
  BrokerAddress getBrokerAddress(int index) { return getBrokerAddresses()[index]; }
  int getPartitionsPerTopic() { return partitions; }
  void brokerListProperty(String name) { System.setProperty(name, cluster.bootstrap()); }
  void bounce(BrokerAddress address) { cluster.nodes().stream().filter(node -> node.address().endsWith(":" + address.getPort())).forEach(Node::stop); }
  void restart(int index) { cluster.nodes().get(index).start(); }

  /** The declared and added topics, without those that a reset has deleted. */
  Set<String> getTopics() {
    return cluster.get("topics").get("topics").items(topic -> topic.get("topic").text()).stream().filter(topics::contains).collect(Collectors.toSet());
  }

  void addTopics(String[] names) { addTopics(newTopics(names)); }

  void addTopics(NewTopic[] added) {
    for (Exception failure : addTopicsWithResults(added).values()) {
      if (failure != null) throw new KafkaException(failure);
    }
  }

  Map<String, Exception> addTopicsWithResults(String[] names) { return addTopicsWithResults(newTopics(names)); }

  /** Maps each name to its failure, or to null. */
  Map<String, Exception> addTopicsWithResults(NewTopic[] added) {
    Map<String, Exception> failures = new HashMap<>();
    doWithAdmin(admin -> admin.createTopics(List.of(added)).values().forEach((name, result) -> failures.put(name, failureOf(result))));
    topics.addAll(failures.keySet());
    return failures;
  }

  void doWithAdmin(java.util.function.Consumer<AdminClient> action) {
    try (AdminClient admin = AdminClient.create(cluster.admin().properties())) { action.accept(admin); }
  }

  <T> T doWithAdminFunction(Function<AdminClient, T> action) {
    try (AdminClient admin = AdminClient.create(cluster.admin().properties())) { return action.apply(admin); }
  }

  void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer) { subscribe(consumer, false, getTopics()); }
  void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer, boolean atEnd) { subscribe(consumer, atEnd, getTopics()); }
  void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, String name) { subscribe(consumer, false, List.of(name)); }
  void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, boolean atEnd, String name) { subscribe(consumer, atEnd, List.of(name)); }
  void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, String[] names) { subscribe(consumer, false, List.of(names)); }
  void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, boolean atEnd, String[] names) { subscribe(consumer, atEnd, List.of(names)); }

  private void subscribe(Consumer<?, ?> consumer, boolean atEnd, Collection<String> names) {
    if (!topics.containsAll(names)) throw new IllegalStateException("List " + names + " in @MiniKafka(topics = ...), or call addTopics(). The topics are " + topics);
    AtomicBoolean hasJoined = new AtomicBoolean();
    consumer.subscribe(names, new ConsumerRebalanceListener() {
      @Override public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
        // A fetch from the wrong position would delay the first record by fetch.max.wait.ms.
        if (!hasJoined.getAndSet(true)) consumer.pause(assigned);
      }

      @Override public void onPartitionsRevoked(Collection<TopicPartition> revoked) {}
    });
    for (Instant deadline = Instant.now().plus(ASSIGNMENT_TIMEOUT); !hasJoined.get(); consumer.poll(Duration.ofMillis(10))) {
      if (Instant.now().isAfter(deadline)) throw new IllegalStateException("The consumer did not join its group within " + ASSIGNMENT_TIMEOUT.toSeconds() + " s");
    }
    if (atEnd) consumer.seekToEnd(consumer.assignment());
    else consumer.seekToBeginning(consumer.assignment());
    // Seeking is lazy, and the end must be looked up before the test produces.
    consumer.assignment().forEach(consumer::position);
    consumer.resume(consumer.assignment());
  }

  private NewTopic[] newTopics(String[] names) {
    short replicas = (short) cluster.nodes().size();
    return Arrays.stream(names).distinct().map(name -> new NewTopic(name, partitions, replicas)).toArray(NewTopic[]::new);
  }

  private static Exception failureOf(Future<Void> result) {
    try {
      result.get();
      return null;
    } catch (ExecutionException | InterruptedException e) {
      if (e instanceof InterruptedException) Thread.currentThread().interrupt();
      return e;
    }
  }
}
