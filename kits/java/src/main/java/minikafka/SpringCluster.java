package minikafka;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Semaphore;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.platform.commons.support.AnnotationSupport;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.test.context.junit.jupiter.SpringExtension;
import org.springframework.util.ClassUtils;

/** The cluster of one application context. Cached contexts keep running, and on one cluster they would take each other's records. */
final class SpringCluster {
  static final String BEAN = "minikafka.SpringCluster";
  /** A reset waits for the next heartbeat of each member. */
  static final String HEARTBEAT_MS = "50";
  private static final boolean HAS_SPRING_KAFKA = ClassUtils.isPresent("org.springframework.kafka.core.KafkaTemplate", SpringCluster.class.getClassLoader());
  /** An application that produces all the time is never quiet. */
  private static final int RESETS_MAX = 3;
  private final Cluster cluster;
  private final Semaphore turn = Lease.isShared() ? Lease.SHARED_TURN : new Semaphore(1, true);
  private final Runnable stopListeners = this::stopListeners;
  private SpringClients clients;
  private SpringStreams streams;
  private String snapshot;
  private boolean isLeased;
  private boolean isContextClosed;

  private SpringCluster(Cluster cluster) { this.cluster = cluster; }

  static SpringCluster startFor(ConfigurableApplicationContext context, MiniKafka options) {
    Lease first = Lease.of(options, Map.of("group.consumer.heartbeat.interval.ms", HEARTBEAT_MS, "group.consumer.min.heartbeat.interval.ms", HEARTBEAT_MS));
    if (Lease.isShared()) Lease.SHARED_TURN.release();
    SpringCluster started = new SpringCluster(first.cluster);
    context.getBeanFactory().registerSingleton(BEAN, started);
    context.getBeanFactory().registerSingleton("minikafka.Cluster", first.cluster);
    // The first bean is destroyed last, so the application's clients can close in order.
    ((DefaultSingletonBeanRegistry) context.getBeanFactory()).registerDisposableBean(BEAN, started::contextClosed);
    return started;
  }

  void configure(ConfigurableApplicationContext context) {
    if (HAS_SPRING_KAFKA) context.getBeanFactory().addBeanPostProcessor(new SpringHeartbeat());
    ConfigurableEnvironment environment = context.getEnvironment();
    Map<String, Object> properties = new HashMap<>();
    properties.put("spring.embedded.kafka.brokers", cluster.bootstrap());
    // The application's own addresses for one kind of client would win over the common one.
    for (String kind : List.of("", "consumer.", "producer.", "streams.")) {
      properties.put("spring.kafka." + kind + "bootstrap-servers", cluster.bootstrap());
      properties.put("spring.kafka." + kind + "security.protocol", cluster.client().securityProtocol().name());
    }
    cluster.client().properties().forEach((key, value) -> properties.put("spring.kafka.properties." + key, value));
    environment.getPropertySources().addFirst(new MapPropertySource("minikafka", properties));
    // With KIP-848 the cluster sets the interval, and a consumer refuses the key.
    if (Stream.of("", "consumer.").map(kind -> "spring.kafka." + kind + "properties").flatMap(map -> Stream.of(map + ".group.protocol", map + "[group.protocol]"))
        .noneMatch(key -> "consumer".equalsIgnoreCase(environment.getProperty(key)))) {
      environment.getPropertySources().addLast(new MapPropertySource("minikafka-defaults", Map.of("spring.kafka.consumer.heartbeat-interval", HEARTBEAT_MS)));
    }
  }

  static Lease lease(ExtensionContext test) {
    ApplicationContext context = SpringExtension.getApplicationContext(test);
    if (!context.containsBean(BEAN) || AnnotationSupport.isAnnotated(test.getTestMethod(), MiniKafka.class)) {
      throw new ExtensionConfigurationException("With Spring, the cluster belongs to the application. Put @MiniKafka on the class, not on a method");
    }
    SpringCluster owner = context.getBean(SpringCluster.class);
    return Lease.inTurn(owner.turn, () -> owner.begin(context));
  }

  private synchronized Lease begin(ApplicationContext context) {
    if (clients == null && HAS_SPRING_KAFKA) clients = new SpringClients(context, cluster);
    if (streams == null) streams = new SpringStreams(context, HAS_SPRING_KAFKA);
    if (turn == Lease.SHARED_TURN) Lease.handOver(stopListeners);
    boolean isFirst = snapshot == null;
    if (isFirst) streams.awaitRunning();
    boolean hasStreams = streams.stop();
    if (isFirst) {
      if (clients != null) clients.awaitIdle();
      String name = "spring-" + UUID.randomUUID();
      cluster.snapshot(name);
      snapshot = name;
    }
    // Kafka Streams stays in its group when it stops. Without a reset, its next start would wait for the end of that session.
    if (!isFirst || hasStreams) {
      // What the last test has left in a producer or a listener is written after the reset, and takes another one. A flush before
      // the first reset would hang on the last test's faults.
      int resets = 0;
      do {
        cluster.reset(snapshot);
        streams.cleanUp();
        if (clients != null) clients.flush();
      } while (++resets < RESETS_MAX && !cluster.requests(RequestFilter.all().api(Api.PRODUCE)).isEmpty());
      streams.awaitRunning();
      if (clients != null) clients.awaitListeners();
    }
    isLeased = true;
    return new Lease(cluster, this::testEnded);
  }

  private synchronized void stopListeners() {
    if (clients == null || isContextClosed) return;
    clients.stopListeners();
    streams.stop();
  }

  /** With DirtiesContext, the context may close before the test's checks and report. The later of the two ends the cluster. */
  private synchronized void testEnded() {
    isLeased = false;
    if (isContextClosed) contextClosed();
    else cluster.ledger().clear();
  }

  private synchronized void contextClosed() {
    isContextClosed = true;
    if (isLeased) return;
    cluster.end();
    if (turn == Lease.SHARED_TURN && snapshot != null) cluster.call("DELETE", "snapshots/" + snapshot, null);
  }
}
