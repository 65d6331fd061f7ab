package minikafka;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** Configures and starts a new cluster. */
public final class ClusterBuilder {
  private final Map<String, String> flags = new LinkedHashMap<>();
  private final Map<String, String> properties = new LinkedHashMap<>();

  ClusterBuilder() {}

  /** The number of brokers. Defaults to three, or to the snapshot's broker count. */
  public ClusterBuilder brokers(int count) { return flag("--brokers", count); }
  /** How many brokers are also controllers: 1 (the default), or 3 to tolerate the loss of any one node. */
  public ClusterBuilder controllers(int count) { return flag("--controllers", count); }
  /** The racks to assign to the brokers, round-robin. */
  public ClusterBuilder racks(String... racks) { return flag("--racks", String.join(",", racks)); }
  /** Runs the cluster in ZooKeeper mode, with a built-in ZooKeeper server. */
  public ClusterBuilder zookeeper() { return flag("--zookeeper", null); }
  public ClusterBuilder securityProtocol(SecurityProtocol protocol) { return flag("--security-protocol", protocol); }
  /** Advertises only the API versions of an older Apache Kafka release, such as "2.8". */
  public ClusterBuilder apis(String release) { return flag("--apis", release); }
  /** Loads the initial data from a file written by {@link Cluster#saveSnapshot}. */
  public ClusterBuilder from(Path snapshot) { return flag("--from", snapshot); }

  /** Sets a broker property, as in {@code server.properties}. */
  public ClusterBuilder property(String key, Object value) {
    if (key.equals("listeners")) {
      throw new MiniKafkaException("The kit chooses free ports. Remove the property listeners=" + value + ", and use the bootstrap address: Cluster.bootstrap()");
    }
    properties.put(key, value.toString());
    return this;
  }

  /** Starts the cluster, and returns when it is ready. */
  public Cluster start() {
    List<String> arguments = arguments();
    if (!flags.containsKey("--brokers") && !flags.containsKey("--from")) arguments.add("--brokers=3");
    DevProcess process = new DevProcess(arguments);
    Json ready = process.awaitReady();
    return new Cluster(ready.get("url").text(), ready, process);
  }

  List<String> arguments() {
    List<String> arguments = new ArrayList<>();
    flags.forEach((flag, value) -> arguments.add(flag + value));
    properties.forEach((key, value) -> arguments.add("--override=" + key + "=" + value));
    return arguments;
  }

  private ClusterBuilder flag(String name, Object value) {
    flags.put(name, value == null ? "" : "=" + value);
    return this;
  }
}
