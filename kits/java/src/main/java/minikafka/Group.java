package minikafka;

import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** A consumer group. Use {@link Subject#group} to assert on its state, members and lag. */
public final class Group {
  private final Cluster cluster;
  private final String path;

  Group(Cluster cluster, String id) {
    this.cluster = cluster;
    path = "groups/" + Http.encode(id);
  }

  /** Returns the group's current state, members and offsets. */
  public GroupInfo info() { return new GroupInfo(view()); }
  /** Starts a rebalance without removing any member. */
  public GroupInfo rebalance() { return new GroupInfo(cluster.call("POST", path + "/rebalance", null)); }
  /** Sets committed offsets. As in Kafka, this fails while the group has members. */
  public GroupInfo setOffsets(NewOffset... offsets) { return putOffsets(offsets, false); }
  /** Removes all members and sets committed offsets. Running consumers rejoin and continue from there. */
  public GroupInfo removeMembersAndSetOffsets(NewOffset... offsets) { return putOffsets(offsets, true); }
  /** Deletes the group with its offsets. This fails while it has members. */
  public void delete() { cluster.call("DELETE", path, null); }
  /** Expires the sessions of all members, which forces a rebalance. Returns their member ids. */
  public List<String> expire() { return expire(Map.of()); }
  /** Expires the sessions of the members with this member id, client id or instance id. Returns their member ids. */
  public List<String> expire(String member) { return expire(Map.of("member", member)); }
  /** Moves the group's coordinator to this node. Groups in the same offsets topic partition move too. */
  public void moveCoordinator(int node) { cluster.call("PUT", path, Map.of("coordinator", node)); }

  Json view() { return cluster.get(path); }
  private List<String> expire(Map<String, String> body) { return cluster.call("POST", path + "/expire", body).get("expired").items(Json::text); }

  private GroupInfo putOffsets(NewOffset[] offsets, boolean removeMembers) {
    Object entries = Arrays.stream(offsets).map(NewOffset::fields).collect(Collectors.toList());
    return new GroupInfo(cluster.call("PUT", path + "/offsets", Map.of("offsets", entries, "removeMembers", removeMembers)));
  }
}
