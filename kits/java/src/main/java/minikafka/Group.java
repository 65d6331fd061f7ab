package minikafka;

import java.util.List;
import java.util.Map;

/** A group of consumers. {@link Subject#group} asserts its state, members and lag. */
public final class Group {
  private final Cluster cluster;
  private final String path;

  Group(Cluster cluster, String id) {
    this.cluster = cluster;
    path = "groups/" + Http.encode(id);
  }

  /** Ends the sessions of all members, and returns their ids. */
  public List<String> expire() { return expire(Map.of()); }
  /** Ends the sessions of the members with this member id, client id or instance id, and returns their ids. */
  public List<String> expire(String member) { return expire(Map.of("member", member)); }
  /** Other groups may move along. */
  public void moveCoordinator(int node) { cluster.call("PUT", path, Map.of("coordinator", node)); }

  Json view() { return cluster.get(path); }
  private List<String> expire(Map<String, String> body) { return cluster.call("POST", path + "/expire", body).get("expired").items(Json::text); }
}
