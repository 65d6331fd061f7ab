package minikafka;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;

/** A group as it was at the time of the call. */
public final class GroupInfo {
  private final Json json;

  GroupInfo(Json json) { this.json = json; }

  /** "classic", "consumer", "share" or "streams". */
  public String kind() { return json.get("kind").text(); }
  /** Kafka's name for the state, such as "Stable" or "Empty". */
  public String state() { return json.get("state").text(); }
  /** The coordinator's node id. */
  public int coordinator() { return json.get("coordinator").asInt(); }
  public List<Member> members() { return json.get("members").items(Member::new); }
  public List<Offset> offsets() { return json.get("offsets").items(Offset::new); }
  /** The total lag, unless any partition's lag is unknown or negative. */
  public OptionalLong lag() { return json.get("lag").optionalLong(); }
  @Override public String toString() { return json.toString(); }

  /** A member of a group. */
  public static final class Member {
    private final Json json;

    private Member(Json json) { this.json = json; }

    public String id() { return json.get("member").text(); }
    public String client() { return json.get("client").text(); }
    public Optional<String> instance() { return Optional.ofNullable(json.get("instance").text()); }
    public String host() { return json.get("host").text(); }
    /** The assigned partitions, by topic. */
    public Map<String, List<Integer>> assignment() { return json.get("assignment").fields(partitions -> partitions.items(Json::asInt)); }
    @Override public String toString() { return json.toString(); }
  }

  /** A group's progress in one partition. */
  public static final class Offset {
    private final Json json;

    private Offset(Json json) { this.json = json; }

    public String topic() { return json.get("topic").text(); }
    public int partition() { return json.get("partition").asInt(); }
    public OptionalLong committed() { return json.get("committed").optionalLong(); }
    /** The high watermark, if the leader is running. */
    public OptionalLong end() { return json.get("end").optionalLong(); }
    /** The lag, if it is known. It is negative if the committed offset is beyond the end. */
    public OptionalLong lag() { return json.get("lag").optionalLong(); }
    @Override public String toString() { return json.toString(); }
  }
}
