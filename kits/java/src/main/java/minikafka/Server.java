package minikafka;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;

/** The process behind one or more {@link Fixture}s. Fixtures share one if they need the same address: MINIKAFKA_URL, or a fixed port. */
final class Server {
  private static final Map<String, Server> BY_ADDRESS = new ConcurrentHashMap<>();
  /** Not a lock, because JUnit may end a test on another thread than it began on. */
  private final Semaphore turn = new Semaphore(1, true);
  /** Null if the kit starts the process. */
  private final String url;
  /** Guarded by the turn. */
  private Fixture lastUser;
  private Cluster cluster;
  private List<String> arguments;
  private int users;

  private Server(String url) { this.url = url; }

  static Server of(ClusterBuilder builder) {
    String url = Program.setting("url").orElse(null);
    if (url != null && builder.hasOptions()) {
      throw new MiniKafkaException("MINIKAFKA_URL is set, so the cluster options would have no effect. Unset it, or remove them");
    }
    Optional<String> address = Optional.ofNullable(url).or(builder::fixedAddress);
    return address.isEmpty() ? new Server(null) : BY_ADDRESS.computeIfAbsent(address.get(), unused -> new Server(url));
  }

  void takeTurn() {
    try {
      turn.acquire();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new MiniKafkaException("Interrupted while waiting for another test to release the cluster", e);
    }
  }

  void endTurn() { turn.release(); }

  /** Suspends the previous user, if that is another one. The caller has the turn. */
  void handOver(Fixture next) {
    Fixture previous = lastUser;
    lastUser = next;
    if (previous != null && previous != next) previous.suspend();
  }

  /** Starts the cluster or resets the running one, and creates the topics. The caller has the turn, and must call {@link #release}. */
  synchronized Cluster acquire(Options options) {
    List<String> wanted = options.builder.arguments(Map.of());
    boolean isNew = users == 0 && url == null;
    if (users == 0) {
      cluster = isNew ? options.builder.start(options.defaults) : Cluster.attach(url);
      arguments = wanted;
    } else if (!wanted.equals(arguments)) {
      throw new MiniKafkaException("Another test's cluster is running on the same port with " + arguments + ", but this test needs "
          + wanted + ". Use the same options or another port, or close a cached Spring context with @DirtiesContext");
    }
    users++;
    try {
      if (!isNew && options.reset != Reset.NEVER) cluster.reset();
      options.topics.forEach(topic -> cluster.topic(topic).partitions(options.partitions).create());
      return cluster;
    } catch (RuntimeException e) {
      release();
      throw e;
    }
  }

  synchronized void release() {
    if (--users == 0) cluster.end();
  }
}
