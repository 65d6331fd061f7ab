package minikafka;

import static org.springframework.test.util.ReflectionTestUtils.invokeMethod;

import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.springframework.context.ApplicationContext;
import org.springframework.context.Lifecycle;
import org.springframework.kafka.config.StreamsBuilderFactoryBean;
import org.springframework.util.ClassUtils;

/** Kafka Streams in one context, whose local state a reset cannot reach. It is called by reflection, so the kit builds without it. */
final class SpringStreams {
  private static final Duration PATIENCE = Duration.ofSeconds(60);
  private final List<Lifecycle> beans;
  /** Each bean with the KafkaStreams that it had. */
  private final Map<Lifecycle, Object> stopped = new HashMap<>();

  SpringStreams(ApplicationContext context, boolean hasSpringKafka) {
    boolean isPresent = hasSpringKafka && ClassUtils.isPresent("org.apache.kafka.streams.KafkaStreams", SpringStreams.class.getClassLoader());
    beans = isPresent ? List.copyOf(context.getBeansOfType(StreamsBuilderFactoryBean.class).values()) : List.of();
  }

  /** Returns whether any is stopped now. A stop commits, so offsets and changelogs agree. */
  boolean stop() {
    beans.stream().filter(Lifecycle::isRunning).forEach(bean -> {
      stopped.put(bean, invokeMethod(bean, "getKafkaStreams"));
      bean.stop();
    });
    return !stopped.isEmpty();
  }

  /** Deletes the local state. A stop that hangs on the last test's faults ends only after a reset. */
  void cleanUp() {
    for (Object streams : stopped.values()) {
      invokeMethod(streams, "close", PATIENCE);
      invokeMethod(streams, "cleanUp");
    }
  }

  /** Starts those that were stopped, and waits until all have their internal topics and their state, or have failed. */
  void awaitRunning() {
    stopped.keySet().forEach(Lifecycle::start);
    stopped.clear();
    for (Instant deadline = Instant.now().plus(PATIENCE); beans.stream().anyMatch(SpringStreams::isStarting); LockSupport.parkNanos(10_000_000)) {
      if (Instant.now().isAfter(deadline)) throw new AssertionError("Kafka Streams is still rebalancing after " + PATIENCE.toSeconds() + " s");
    }
  }

  private static boolean isStarting(Lifecycle bean) {
    Object streams = invokeMethod(bean, "getKafkaStreams");
    return streams != null && invokeMethod(streams, "state").toString().equals("REBALANCING");
  }
}
