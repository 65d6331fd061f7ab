package minikafka;

import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BiFunction;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.kafka.common.TopicPartition;
import org.springframework.context.ApplicationEvent;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.event.ConsumerStartingEvent;
import org.springframework.kafka.listener.AbstractMessageListenerContainer;
import org.springframework.kafka.listener.ConcurrentMessageListenerContainer;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.MessageListenerContainer;
import org.springframework.kafka.requestreply.ReplyingKafkaTemplate;
import org.springframework.test.util.ReflectionTestUtils;
import org.springframework.util.ClassUtils;

/** The listener containers of an application that consume from the cluster. */
final class SpringListeners {
  private static final String SHARE_CONTAINER = "org.springframework.kafka.listener.AbstractShareKafkaMessageListenerContainer";
  private static final Duration READING_TIMEOUT = Duration.ofSeconds(60);
  private static final Duration COMMIT_TIMEOUT = Duration.ofSeconds(10);
  /** How often a wait looks again at which containers are running or paused, and which topics exist. */
  private static final Duration RECHECK_INTERVAL = Duration.ofMillis(500);
  private static final boolean CAN_PAUSE_PARTITIONS = ClassUtils.hasAtLeastOneMethodWithName(MessageListenerContainer.class, "isPartitionPauseRequested");
  private final SpringBeans beans;
  private final Cluster cluster;
  /** Includes containers that are not beans, such as those from a container factory's createContainer(). */
  private final Set<MessageListenerContainer> started = ConcurrentHashMap.newKeySet();
  private final List<MessageListenerContainer> stopped = new ArrayList<>();

  SpringListeners(SpringBeans beans, Cluster cluster) {
    this.beans = beans;
    this.cluster = cluster;
  }

  void observe(ApplicationEvent event) {
    if (event instanceof ConsumerStartingEvent) started.add(((ConsumerStartingEvent) event).getContainer(MessageListenerContainer.class));
  }

  Stream<MessageListenerContainer> all() {
    Stream<MessageListenerContainer> annotated = beans.ofType(KafkaListenerEndpointRegistry.class).flatMap(registry -> registry.getListenerContainers().stream());
    Stream<MessageListenerContainer> replies = beans.ofType(ReplyingKafkaTemplate.class)
        .flatMap(template -> SpringInternals.replyContainer(template, MessageListenerContainer.class).stream());
    return Stream.of(beans.ofType(MessageListenerContainer.class), annotated, replies, started.stream()).flatMap(some -> some).distinct().filter(this::usesCluster);
  }

  /** A consumer property, as set by the container or else by its consumer factory. Null if neither sets it. */
  static Object property(MessageListenerContainer container, String key) {
    if (!isShare(container) && !(container instanceof AbstractMessageListenerContainer)) return null;
    Optional<Object> factory = SpringInternals.consumerFactory(container, isShare(container));
    if (factory.isEmpty()) return null;
    Properties overrides = container.getContainerProperties().getKafkaConsumerProperties();
    Object override = overrides.getOrDefault(key, overrides.getProperty(key));
    if (override != null) return override;
    try {
      Map<String, Object> configs = ReflectionTestUtils.invokeMethod(factory.get(), "getConfigurationProperties");
      return configs.get(key);
    } catch (UnsupportedOperationException e) {
      return null;
    }
  }

  static boolean isShare(MessageListenerContainer container) { return SpringBeans.isA(container, SHARE_CONTAINER); }

  void stopAll() { stop(container -> true); }
  /** No rebalance tells these consumers of a reset, so they would keep their old positions. */
  void stopManuallyAssigned() { stop(container -> !isMember(container)); }

  /** Starts the stopped containers, and waits until each fetches. One that begins at the latest offset would miss an earlier record. */
  void awaitReading() {
    stopped.forEach(MessageListenerContainer::start);
    stopped.clear();
    await(this::reading, READING_TIMEOUT).ifPresent(why -> {
      throw new AssertionError("The application's listeners were not consuming after " + READING_TIMEOUT.toSeconds() + " s: " + why);
    });
  }

  /** Waits until the existing records are committed. Otherwise each reset would deliver them again. */
  void awaitCommits() {
    await(this::committed, COMMIT_TIMEOUT)
        .ifPresent(why -> System.err.println("minikafka: listeners may receive records again after each reset, because they have not caught up: " + why));
  }

  private void stop(Predicate<MessageListenerContainer> which) {
    all().filter(MessageListenerContainer::isRunning).filter(which).forEach(stopped::add);
    stopped.forEach(MessageListenerContainer::stop);
  }

  /** Returns why the conditions were not met in time. They are listed again afterwards, because joining a group can create topics. */
  private Optional<String> await(Supplier<Stream<Subject>> conditions, Duration timeout) {
    Set<String> met = new HashSet<>();
    for (Instant deadline = Instant.now().plus(timeout); ; ) {
      int before = met.size();
      try {
        for (Subject condition : conditions.get().collect(Collectors.toList())) {
          if (!met.contains(condition.toString())) cluster.expect(condition).within(RECHECK_INTERVAL);
          met.add(condition.toString());
        }
        if (met.size() == before) return Optional.empty();
      } catch (AssertionError e) {
        if (Instant.now().isAfter(deadline)) return Optional.of(e.getMessage());
      }
    }
  }

  private Stream<Subject> reading() {
    List<MessageListenerContainer> running = running();
    Map<String, Integer> members = running.stream().filter(SpringListeners::isMember)
        .collect(Collectors.toMap(MessageListenerContainer::getGroupId, SpringListeners::consumers, Integer::sum));
    Stream<Subject> joined = members.entrySet().stream().map(group -> Subject.group(group.getKey()).state("Stable").members(Subject.atLeast(group.getValue())));
    return Stream.concat(joined, forEachPartition(running, (container, partition) -> {
      if (isMember(container)) return inGroup(container, partition).reading(true);
      RequestFilter fetches = RequestFilter.all().api(Api.FETCH).topic(partition.topic()).partition(partition.partition());
      return Subject.requests(fetches.client(container.metrics().keySet().stream().findAny().orElse("*"))).count(Subject.atLeast(1));
    }));
  }

  private Stream<Subject> committed() {
    List<MessageListenerContainer> members = running().stream().filter(SpringListeners::isMember).collect(Collectors.toList());
    return forEachPartition(members, (container, partition) -> inGroup(container, partition).lag(0));
  }

  /** A condition for each existing partition that a container consumes, unless it is paused in that group. */
  private Stream<Subject> forEachPartition(List<MessageListenerContainer> containers, BiFunction<MessageListenerContainer, TopicPartition, Subject> condition) {
    if (containers.isEmpty()) return Stream.empty();
    return cluster.get("topics").get("topics").items().stream().filter(topic -> !topic.get("internal").isTrue())
        .flatMap(topic -> IntStream.range(0, topic.get("partitions").items().size()).mapToObj(index -> new TopicPartition(topic.get("topic").text(), index)))
        .flatMap(partition -> {
          List<MessageListenerContainer> readers = containers.stream().filter(one -> consumes(one, partition)).collect(Collectors.toList());
          Set<String> paused = readers.stream().filter(one -> isPaused(one, partition)).map(MessageListenerContainer::getGroupId).collect(Collectors.toSet());
          return readers.stream().filter(one -> !paused.contains(one.getGroupId())).map(one -> condition.apply(one, partition));
        });
  }

  /** Replaces each concurrent container with its children. */
  private List<MessageListenerContainer> running() {
    return all().<MessageListenerContainer>flatMap(one -> one instanceof ConcurrentMessageListenerContainer
        ? ((ConcurrentMessageListenerContainer<?, ?>) one).getContainers().stream() : Stream.of(one))
        .filter(MessageListenerContainer::isRunning).distinct().collect(Collectors.toList());
  }

  /** False for mocks and for other clusters. Only ports are compared, because a host has several names. */
  private boolean usesCluster(MessageListenerContainer container) {
    Object servers = property(container, "bootstrap.servers");
    return servers != null && Arrays.stream(cluster.bootstrap().split(","))
        .anyMatch(address -> servers.toString().matches(".*" + address.substring(address.lastIndexOf(':')) + "\\b.*"));
  }

  private static Subject inGroup(MessageListenerContainer container, TopicPartition partition) {
    return Subject.group(container.getGroupId()).onTopic(partition.topic()).partition(partition.partition());
  }

  /** A share container has no children, and runs several consumers itself. */
  private static int consumers(MessageListenerContainer container) {
    boolean hasSeveral = isShare(container) && ClassUtils.hasMethod(container.getClass(), "getConcurrency");
    return hasSeveral ? ReflectionTestUtils.<Integer>invokeMethod(container, "getConcurrency") : 1;
  }

  private static boolean isMember(MessageListenerContainer container) {
    ContainerProperties properties = container.getContainerProperties();
    return properties.getTopics() != null || properties.getTopicPattern() != null;
  }

  private static boolean isPaused(MessageListenerContainer container, TopicPartition partition) {
    return !isShare(container) && (container.isPauseRequested() || CAN_PAUSE_PARTITIONS && container.isPartitionPauseRequested(partition));
  }

  private static boolean consumes(MessageListenerContainer container, TopicPartition partition) {
    if (!isMember(container)) return container.getAssignedPartitions() != null && container.getAssignedPartitions().contains(partition);
    ContainerProperties properties = container.getContainerProperties();
    return properties.getTopics() == null ? properties.getTopicPattern().matcher(partition.topic()).matches() : List.of(properties.getTopics()).contains(partition.topic());
  }
}
