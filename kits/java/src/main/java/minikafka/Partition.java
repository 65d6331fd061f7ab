package minikafka;

import java.util.Collections;
import java.util.List;
import java.util.Map;

/** A partition of a topic. Each call asks the cluster. */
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

  /** Throws if the partition has no leader. */
  public Node leader() {
    return cluster.node(cluster.get(path).get("leader").optionalInt().orElseThrow(() -> new MiniKafkaException(path + " has no leader")));
  }

  public List<Integer> replicas() { return cluster.get(path).get("replicas").items(Json::asInt); }
  public List<Integer> isr() { return cluster.get(path).get("isr").items(Json::asInt); }
  public void moveLeader(int node) { cluster.call("PUT", path, Map.of("leader", node)); }
  /** Keeps all other replicas out of the ISR until {@link #restoreIsr()}. */
  public void shrinkIsr(Integer... nodes) { cluster.call("PUT", path, Map.of("isr", List.of(nodes))); }
  public void restoreIsr() { cluster.call("PUT", path, Collections.singletonMap("isr", null)); }
}
