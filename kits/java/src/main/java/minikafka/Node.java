package minikafka;

import java.time.Duration;
import java.util.Map;
import java.util.Optional;

/** A broker, with its link and its disk. Each call asks the cluster. */
public final class Node {
  /** {@code DROP} is silence, and what waits arrives after {@code UP}. {@code REFUSE} ends connections. */
  public enum Link { UP, DROP, REFUSE }

  private final Cluster cluster;
  private final int id;

  Node(Cluster cluster, int id) {
    this.cluster = cluster;
    this.id = id;
  }

  public int id() { return id; }
  /** "running", "frozen", "killed", "stopped", "starting" or "failed". */
  public String state() { return get("state"); }
  public Optional<String> rack() { return Optional.ofNullable(get("rack")); }
  /** Its host and port. */
  public String address() { return get("address"); }

  /** As kill -9. */
  public void kill() { put("", Map.of("state", "killed")); }
  /** Stops it in order. */
  public void stop() { put("", Map.of("state", "stopped")); }
  /** As SIGSTOP. */
  public void freeze() { put("", Map.of("state", "frozen")); }
  /** Lets a killed, stopped or frozen node run again. */
  public void start() { put("", Map.of("state", "running")); }

  /** Drops its traffic with clients and with other nodes. */
  public void cutOff() { put("/link", Map.of("clients", Link.DROP, "nodes", Link.DROP)); }
  /** Lifts all faults of its link. */
  public void reconnect() { put("/link", Map.of("clients", Link.UP, "nodes", Link.UP, "to", Map.of())); }
  public void linkToClients(Link link) { put("/link", Map.of("clients", link)); }
  public void linkToNodes(Link link) { put("/link", Map.of("nodes", link)); }
  /** Says what becomes of what it sends to single nodes, by their ids. This replaces the last such call. */
  public void linkTo(Map<Integer, Link> links) { put("/link", Map.of("to", links)); }

  /** Each write takes so long. */
  public void diskLatency(Duration latency) { put("/disk", Map.of("latency", latency)); }
  /** Writes fail. Lifting the fault starts the node again. */
  public void diskFull(boolean full) { put("/disk", Map.of("full", full)); }
  /** Reads and writes fail. Lifting the fault starts the node again. */
  public void diskFailing(boolean failing) { put("/disk", Map.of("failing", failing)); }
  public void expireZookeeperSession() { cluster.call("POST", "zookeeper/expire", Map.of("node", id)); }

  @Override public boolean equals(Object other) { return other instanceof Node && ((Node) other).cluster == cluster && ((Node) other).id == id; }
  @Override public int hashCode() { return id; }
  @Override public String toString() { return "node " + id; }

  private String get(String field) { return cluster.get("nodes/" + id).get(field).text(); }
  private void put(String part, Map<String, ?> body) { cluster.call("PUT", "nodes/" + id + part, body); }
}
