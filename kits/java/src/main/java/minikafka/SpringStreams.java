package minikafka;

import static org.springframework.test.util.ReflectionTestUtils.invokeMethod;

import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;
import org.springframework.context.Lifecycle;
import org.springframework.kafka.config.StreamsBuilderFactoryBean;

/** Kafka Streams in one context, whose local state a reset cannot reach. It is called by reflection, so the kit builds without it. */
final class SpringStreams {
  private static final Duration PATIENCE = Duration.ofSeconds(60);
  private static final boolean IS_PRESENT = SpringCluster.isPresent("org.apache.kafka.streams.KafkaStreams");
  private final SpringBeans beans;
  /** Each bean with the KafkaStreams that it had. */
  private final Map<Lifecycle, Object> stopped = new HashMap<>();

  SpringStreams(SpringBeans beans) { this.beans = beans; }

  /** Returns whether any is stopped now. A stop commits, so offsets and changelogs agree. */
  boolean stop() {
    factories().filter(Lifecycle::isRunning).forEach(bean -> {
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
    for (Instant deadline = Instant.now().plus(PATIENCE); factories().anyMatch(SpringStreams::isStarting); LockSupport.parkNanos(10_000_000)) {
      if (Instant.now().isAfter(deadline)) throw new AssertionError("Kafka Streams is still rebalancing after " + PATIENCE.toSeconds() + " s");
    }
  }

  private Stream<? extends Lifecycle> factories() { return IS_PRESENT ? beans.ofType(StreamsBuilderFactoryBean.class) : Stream.empty(); }

  private static boolean isStarting(Lifecycle bean) {
    Object streams = invokeMethod(bean, "getKafkaStreams");
    return streams != null && invokeMethod(streams, "state").toString().equals("REBALANCING");
  }
}
