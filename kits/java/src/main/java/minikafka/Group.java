package minikafka;

import java.util.List;
import java.util.Map;

/** A consumer group. Use {@link Subject#group} to assert on its state, members and lag. */
public final class Group {
  private final Cluster cluster;
  private final String path;

  Group(Cluster cluster, String id) {
    this.cluster = cluster;
    path = "groups/" + Http.encode(id);
  }

  /** Expires the sessions of all members, which forces a rebalance. Returns their member ids. */
  public List<String> expire() { return expire(Map.of()); }
  /** Expires the sessions of the members with this member id, client id or instance id. Returns their member ids. */
  public List<String> expire(String member) { return expire(Map.of("member", member)); }
  /** Moves the group's coordinator to this node. Groups in the same offsets topic partition move too. */
  public void moveCoordinator(int node) { cluster.call("PUT", path, Map.of("coordinator", node)); }

  Json view() { return cluster.get(path); }
  private List<String> expire(Map<String, String> body) { return cluster.call("POST", path + "/expire", body).get("expired").items(Json::text); }
}
