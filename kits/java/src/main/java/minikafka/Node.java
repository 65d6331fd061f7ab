package minikafka;

import java.time.Duration;
import java.util.Map;
import java.util.Optional;

/** A handle for inspecting a broker and injecting process, network and disk faults. Values are not cached. */
public final class Node {
  /** The state of a network link. {@code DROP} stalls traffic until the link is {@code UP} again, and {@code REFUSE} closes connections. */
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
  /** The node's client address, as host:port. */
  public String address() { return get("address"); }

  /** Stops the node abruptly, like kill -9. */
  public void kill() { put("", Map.of("state", "killed")); }
  /** Shuts the node down gracefully, moving its partition leaderships first. */
  public void stop() { put("", Map.of("state", "stopped")); }
  /** Suspends the node, like SIGSTOP. Its connections stay open, but it does not respond. */
  public void freeze() { put("", Map.of("state", "frozen")); }
  /** Restarts a killed or stopped node, or resumes a frozen one. */
  public void start() { put("", Map.of("state", "running")); }

  /** Blocks the node's traffic with clients and other nodes. */
  public void cutOff() { put("/link", Map.of("clients", Link.DROP, "nodes", Link.DROP)); }
  /** Clears all of the node's network faults. */
  public void reconnect() { put("/link", Map.of("clients", Link.UP, "nodes", Link.UP, "to", Map.of())); }
  public void linkToClients(Link link) { put("/link", Map.of("clients", link)); }
  public void linkToNodes(Link link) { put("/link", Map.of("nodes", link)); }
  /** Sets one-way faults on traffic from this node to the given node ids, replacing any earlier ones. */
  public void linkTo(Map<Integer, Link> links) { put("/link", Map.of("to", links)); }

  /** Adds this latency to every disk write. */
  public void diskLatency(Duration latency) { put("/disk", Map.of("latency", latency)); }
  /** Simulates a full disk, on which writes fail. Clearing the fault restarts the node if it has failed. */
  public void diskFull(boolean full) { put("/disk", Map.of("full", full)); }
  /** Makes disk reads and writes fail. Clearing the fault restarts the node if it has failed. */
  public void diskFailing(boolean failing) { put("/disk", Map.of("failing", failing)); }
  public void expireZookeeperSession() { cluster.call("POST", "zookeeper/expire", Map.of("node", id)); }

  @Override public boolean equals(Object other) { return other instanceof Node && ((Node) other).cluster == cluster && ((Node) other).id == id; }
  @Override public int hashCode() { return id; }
  @Override public String toString() { return "node " + id; }

  private String get(String field) { return cluster.get("nodes/" + id).get(field).text(); }
  private void put(String part, Map<String, ?> body) { cluster.call("PUT", "nodes/" + id + part, body); }
}
