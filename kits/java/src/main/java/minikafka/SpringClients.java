package minikafka;

import java.time.Duration;
import java.time.Instant;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.common.TopicPartition;
import org.springframework.context.ApplicationContext;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.ConcurrentMessageListenerContainer;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.MessageListenerContainer;

/** The templates and listeners of Spring for Apache Kafka in one context. */
final class SpringClients {
  private static final Duration PATIENCE = Duration.ofSeconds(60);
  private static final Duration LAG_PATIENCE = Duration.ofSeconds(10);
  private final ApplicationContext context;
  private final Cluster cluster;
  private List<MessageListenerContainer> stopped = List.of();

  SpringClients(ApplicationContext context, Cluster cluster) {
    this.context = context;
    this.cluster = cluster;
  }

  void flush() {
    for (KafkaTemplate<?, ?> template : context.getBeansOfType(KafkaTemplate.class).values()) {
      if (!template.isTransactional()) template.flush();
    }
  }

  /** Waits until the records of the application's start are written and committed. Otherwise each reset would deliver them again. */
  void awaitIdle() {
    flush();
    awaitListeners();
    // Without a topic, the lag of a group leaves out the partitions that have no commit yet.
    Subject[] lags = containers().stream().filter(SpringClients::isMember)
        .flatMap(one -> topicsOf(one).map(topic -> Subject.group(one.getGroupId()).onTopic(topic.get("topic").text()).lag(0))).toArray(Subject[]::new);
    try {
      if (lags.length > 0) cluster.expect(lags).within(LAG_PATIENCE);
    } catch (AssertionError e) {
      System.err.println("minikafka: listeners may receive records again after each reset, because they have not caught up: " + e.getMessage());
    }
  }

  /** The next {@link #awaitListeners} starts them again. */
  void stopListeners() {
    stopped = Stream.concat(stopped.stream(), declared().filter(MessageListenerContainer::isRunning)).collect(Collectors.toList());
    stopped.forEach(MessageListenerContainer::stop);
  }

  /** Waits until each listener fetches. One that begins at the latest offset would miss a record that is written earlier. */
  void awaitListeners() {
    stopped.forEach(MessageListenerContainer::start);
    stopped = List.of();
    List<MessageListenerContainer> containers = containers();
    for (MessageListenerContainer container : containers) {
      if (isMember(container)) {
        long members = containers.stream().filter(other -> isMember(other) && container.getGroupId().equals(other.getGroupId())).count();
        for (Json member : awaitAssignment(container, members)) {
          member.get("assignment").fields(partitions -> partitions.items(Json::asInt)).forEach((topic, partitions) -> {
            if (subscribes(container, topic)) partitions.forEach(partition -> awaitFetch(container, member.get("client").text(), topic, partition));
          });
        }
      } else if (container.getAssignedPartitions() != null) {
        container.getAssignedPartitions().forEach(one -> awaitFetch(container, "*", one.topic(), one.partition()));
      }
    }
  }

  /** Returns the members. A group is stable even before its members know of a new topic, and the cluster has no wait for that. */
  private List<Json> awaitAssignment(MessageListenerContainer container, long count) {
    String group = container.getGroupId();
    for (Instant deadline = Instant.now().plus(PATIENCE); Instant.now().isBefore(deadline); LockSupport.parkNanos(10_000_000)) {
      cluster.expect(Subject.group(group).state("Stable").members(Subject.atLeast(count))).within(PATIENCE);
      List<Json> members = cluster.group(group).view().get("members").items();
      if (topicsOf(container).allMatch(topic -> topic.get("partitions").items().size()
          == members.stream().mapToInt(member -> member.get("assignment").get(topic.get("topic").text()).items().size()).sum())) {
        return members;
      }
    }
    throw new AssertionError("The listeners of the group " + group + " were not assigned all partitions of their topics within " + PATIENCE.toSeconds() + " s");
  }

  private void awaitFetch(MessageListenerContainer container, String client, String topic, int partition) {
    if (container.isPauseRequested() || container.isPartitionPauseRequested(new TopicPartition(topic, partition))) return;
    RequestFilter fetches = RequestFilter.all().api(Api.FETCH).client(client).topic(topic).partition(partition);
    cluster.expect(Subject.requests(fetches).count(Subject.atLeast(1))).within(PATIENCE);
  }

  private Stream<MessageListenerContainer> declared() {
    Set<MessageListenerContainer> all = new HashSet<>(context.getBeansOfType(MessageListenerContainer.class).values());
    context.getBeansOfType(KafkaListenerEndpointRegistry.class).values().forEach(registry -> all.addAll(registry.getListenerContainers()));
    return all.stream();
  }

  /** Those that run, with one consumer each. */
  private List<MessageListenerContainer> containers() {
    return declared().<MessageListenerContainer>flatMap(one -> one instanceof ConcurrentMessageListenerContainer
        ? ((ConcurrentMessageListenerContainer<?, ?>) one).getContainers().stream() : Stream.of(one))
        .filter(MessageListenerContainer::isRunning).distinct().collect(Collectors.toList());
  }

  private Stream<Json> topicsOf(MessageListenerContainer container) {
    return cluster.get("topics").get("topics").items().stream()
        .filter(topic -> !topic.get("internal").isTrue() && subscribes(container, topic.get("topic").text()));
  }

  private static boolean isMember(MessageListenerContainer container) { return container.getContainerProperties().getTopicPartitions() == null; }

  private static boolean subscribes(MessageListenerContainer container, String topic) {
    ContainerProperties properties = container.getContainerProperties();
    return properties.getTopics() == null ? properties.getTopicPattern().matcher(topic).matches() : List.of(properties.getTopics()).contains(topic);
  }
}
