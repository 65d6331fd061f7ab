package minikafka;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.function.Supplier;

/** The use of a cluster by one test. */
final class Lease {
  /** Tests on the cluster of MINIKAFKA_URL take turns, since each resets it. */
  static final Semaphore SHARED_TURN = new Semaphore(1, true);
  /** Stops the listeners of the application that had the last turn there. */
  private static Runnable lastUser;
  final Cluster cluster;
  final Runnable end;

  Lease(Cluster cluster, Runnable end) {
    this.cluster = cluster;
    this.end = end;
  }

  static boolean isShared() { return Program.setting("url").isPresent(); }

  /** A cached Spring context keeps running, and would take the records of other tests. The caller has the shared turn. */
  static void handOver(Runnable nextUser) {
    if (lastUser != null && lastUser != nextUser) lastUser.run();
    lastUser = nextUser;
  }

  /** Takes the turn, and keeps it until the lease ends, or gives it back if none comes about. */
  static Lease inTurn(Semaphore turn, Supplier<Lease> begin) {
    try {
      turn.acquire();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new MiniKafkaException("Interrupted while waiting for another test to release the cluster", e);
    }
    try {
      Lease lease = begin.get();
      return new Lease(lease.cluster, () -> {
        try {
          lease.end.run();
        } finally {
          turn.release();
        }
      });
    } catch (RuntimeException | Error e) {
      turn.release();
      throw e;
    }
  }

  /** Starts a cluster, or resets that of MINIKAFKA_URL. The defaults are keys of server.properties that the options may override. */
  static Lease of(MiniKafka options, Map<String, String> defaults) {
    if (!isShared()) return owning(builder(options, defaults).start());
    List<String> given = builder(options, Map.of()).arguments();
    if (!given.isEmpty()) throw new MiniKafkaException("MINIKAFKA_URL is set, so the options of @MiniKafka would have no effect. Unset it, or remove them");
    return inTurn(SHARED_TURN, () -> {
      handOver(null);
      Cluster cluster = Cluster.attach(Program.setting("url").orElseThrow());
      cluster.reset();
      return owning(cluster);
    });
  }

  private static Lease owning(Cluster cluster) { return new Lease(cluster, cluster::end); }

  private static ClusterBuilder builder(MiniKafka options, Map<String, String> defaults) {
    ClusterBuilder builder = Cluster.builder();
    if (options.brokers() != 0) builder.brokers(options.brokers());
    if (options.controllers() != 1) builder.controllers(options.controllers());
    if (options.racks().length > 0) builder.racks(options.racks());
    if (options.zookeeper()) builder.zookeeper();
    if (options.securityProtocol() != SecurityProtocol.PLAINTEXT) builder.securityProtocol(options.securityProtocol());
    if (!options.apis().isEmpty()) builder.apis(options.apis());
    if (!options.from().isEmpty()) builder.from(Path.of(options.from()));
    defaults.forEach(builder::property);
    for (String line : options.properties()) {
      String[] parts = line.split("=", 2);
      if (parts.length < 2) throw new MiniKafkaException("A @MiniKafka property must have the form key=value, not " + line);
      builder.property(parts[0].strip(), parts[1].strip());
    }
    return builder;
  }
}
