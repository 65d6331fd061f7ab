package minikafka;

import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/** Configures and starts a new cluster. */
public final class ClusterBuilder {
  private final Map<String, String> flags = new LinkedHashMap<>();
  private final Map<String, String> properties = new LinkedHashMap<>();
  private int port;
  private boolean isSingleNode;

  ClusterBuilder() {}

  /** What Testcontainers provides: one broker on {@code localhost}, and one partition of {@code __consumer_offsets}. Other options override these. */
  public ClusterBuilder singleNode() {
    isSingleNode = true;
    return this;
  }

  /** The first broker's port; the others use the following ports. The default, 0, chooses free ports. */
  public ClusterBuilder port(int port) {
    this.port = port;
    return this;
  }

  /** The number of brokers. Defaults to three, or to the snapshot's broker count. */
  public ClusterBuilder brokers(int count) { return flag("--brokers", count); }
  /** How many brokers are also controllers: 1 (the default), or 3 to tolerate the loss of any one node. */
  public ClusterBuilder controllers(int count) { return flag("--controllers", count); }
  /** The first broker's id; the others have the following ids. Defaults to 1. */
  public ClusterBuilder firstBrokerId(int id) { return flag("--first-broker-id", id); }
  /** The host that the brokers listen on and advertise. Defaults to 127.0.0.1. */
  public ClusterBuilder host(String host) { return flag("--host", host); }
  /** The racks to assign to the brokers, round-robin. */
  public ClusterBuilder racks(String... racks) { return flag("--racks", String.join(",", racks)); }
  /** The one-way delay between any two of the {@link #racks}. The maximum is 500 ms. */
  public ClusterBuilder rackDelay(Duration delay) { return flag("--rack-delay", Json.span(delay)); }
  /** Runs the cluster in ZooKeeper mode, with a built-in ZooKeeper server. */
  public ClusterBuilder zookeeper() { return flag("--zookeeper", null); }
  public ClusterBuilder securityProtocol(SecurityProtocol protocol) { return flag("--security-protocol", protocol); }
  /** Makes the generated users log in with "PLAIN", "SCRAM-SHA-256" or "SCRAM-SHA-512". The protocol defaults to SASL_SSL then. */
  public ClusterBuilder saslMechanism(String mechanism) { return flag("--sasl-mechanism", mechanism); }
  /** Advertises only the API versions of an older Apache Kafka release, such as "2.8". */
  public ClusterBuilder apis(String release) { return flag("--apis", release); }
  /** Loads the initial data from a file written by {@link Cluster#saveSnapshot}. */
  public ClusterBuilder from(Path snapshot) { return flag("--from", snapshot); }
  /** Applies a YAML file with topics, schemas and records before the cluster is ready. A reset returns to that state. */
  public ClusterBuilder apply(Path file) { return flag("--apply", file); }

  /** Sets a broker property, as in {@code server.properties}. With {@code listeners}, the cluster has one broker. */
  public ClusterBuilder property(String key, Object value) {
    properties.put(key, value.toString());
    return this;
  }

  /** Starts the cluster, and returns when it is ready. */
  public Cluster start() {
    Cluster cluster = start(Map.of());
    Exploration.share(cluster);
    return cluster;
  }

  Cluster start(Map<String, String> defaultProperties) {
    DevProcess process = new DevProcess(arguments(defaultProperties));
    Json ready = process.awaitReady();
    return new Cluster(ready.get("url").text(), ready, process);
  }

  /** Describes the address that the options fix, if they do. */
  Optional<String> fixedAddress() {
    return port != 0 ? Optional.of("port " + port) : Optional.ofNullable(properties.get("listeners")).filter(all -> all.matches(".*:[1-9]\\d*\\s*(,.*)?"));
  }

  boolean hasOptions() { return isSingleNode || port != 0 || !flags.isEmpty() || !properties.isEmpty(); }

  Map<String, String> properties(Map<String, String> defaults) {
    Map<String, String> all = new TreeMap<>(defaults);
    if (isSingleNode) all.put("offsets.topic.num.partitions", "1");
    all.putAll(properties);
    return all;
  }

  /** Sorted, so that equal options give equal lists. */
  List<String> arguments(Map<String, String> defaultProperties) {
    Map<String, String> all = new TreeMap<>(flags);
    all.put("--port", "=" + port);
    boolean hasListeners = properties.containsKey("listeners");
    if (!hasListeners) all.putIfAbsent("--host", isSingleNode ? "=localhost" : "=127.0.0.1");
    if (!all.containsKey("--from")) all.putIfAbsent("--brokers", isSingleNode || hasListeners ? "=1" : "=3");
    List<String> arguments = new ArrayList<>();
    all.forEach((flag, value) -> arguments.add(flag + value));
    properties(defaultProperties).forEach((key, value) -> arguments.add("--override=" + key + "=" + value));
    return arguments;
  }

  private ClusterBuilder flag(String name, Object value) {
    flags.put(name, value == null ? "" : "=" + value);
    return this;
  }
}
