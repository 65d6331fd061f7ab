package minikafka;

import java.time.Instant;
import java.util.Optional;

/** A cluster event, such as a leader change or a member that leaves its group. */
public final class ClusterEvent {
  private final Json json;

  ClusterEvent(Json json) { this.json = json; }

  public long seq() { return json.get("seq").asLong(); }
  public Instant time() { return Instant.ofEpochMilli(json.get("time").asLong()); }
  /** A description, whose wording may change between releases. */
  public String text() { return json.get("text").text(); }
  public Optional<String> group() { return Optional.ofNullable(json.get("group").text()); }
  /** For a group's event: "joined", "left", "rebalance", "offsets" or "deleted". */
  public Optional<String> kind() { return Optional.ofNullable(json.get("kind").text()); }
  @Override public String toString() { return time() + " " + text(); }
}
