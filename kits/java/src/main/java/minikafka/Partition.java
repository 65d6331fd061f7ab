package minikafka;

import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.OptionalLong;

/** A handle for a topic partition. Values are not cached. */
public final class Partition {
  private final Cluster cluster;
  private final String path;
  private final int id;

  Partition(Cluster cluster, String topicPath, int id) {
    this.cluster = cluster;
    this.id = id;
    path = topicPath + "/partitions/" + id;
  }

  public int id() { return id; }

  /** Returns the current leader, or throws {@link MiniKafkaException} if there is none. */
  public Node leader() {
    return cluster.node(cluster.get(path).get("leader").optionalInt().orElseThrow(() -> new MiniKafkaException(path + " has no leader")));
  }

  public List<Integer> replicas() { return cluster.get(path).get("replicas").items(Json::asInt); }
  public List<Integer> isr() { return cluster.get(path).get("isr").items(Json::asInt); }
  /** The log start offset, if the leader is running. */
  public OptionalLong start() { return cluster.get(path).get("start").optionalLong(); }
  /** The high watermark, if the leader is running. */
  public OptionalLong end() { return cluster.get(path).get("end").optionalLong(); }
  public void moveLeader(int node) { cluster.call("PUT", path, Map.of("leader", node)); }
  /** Makes a replica outside the ISR the leader. The records that it lacks are lost. */
  public void electUncleanLeader(int node) { cluster.call("PUT", path, Map.of("leader", node, "unclean", true)); }
  /** Restricts the ISR to these nodes until {@link #restoreIsr()}. */
  public void shrinkIsr(Integer... nodes) { cluster.call("PUT", path, Map.of("isr", List.of(nodes))); }
  public void restoreIsr() { cluster.call("PUT", path, Collections.singletonMap("isr", null)); }
}
