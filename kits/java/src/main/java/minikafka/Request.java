package minikafka;

import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.TreeMap;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** An entry in the request log. It contains no records or secrets. */
public final class Request {
  private final Json json;

  Request(Json json) { this.json = json; }

  public long seq() { return json.get("seq").asLong(); }
  public Instant time() { return Instant.ofEpochMilli(json.get("time").asLong()); }
  public int node() { return json.get("node").asInt(); }
  public String client() { return json.get("client").text(); }
  public String api() { return json.get("api").text(); }
  public int version() { return json.get("version").asInt(); }
  public List<String> topics() { return json.get("topics").items(topic -> topic.get("topic").text()); }
  public List<Integer> partitions(String topic) { return topic(topic).get("partitions").items(Json::asInt); }
  /** The offsets that were produced, fetched, committed or looked up in this topic, by partition. */
  public Map<Integer, Long> offsets(String topic) { return byPartition(topic(topic).get("offsets"), Json::asLong); }
  public Optional<String> transactionalId() { return Optional.ofNullable(json.get("transactionalId").text()); }
  public Optional<String> group() { return Optional.ofNullable(json.get("group").text()); }
  public Optional<String> error() { return Optional.ofNullable(json.get("error").text()); }
  /** The first error of this topic. */
  public Optional<String> topicError(String topic) { return Optional.ofNullable(topic(topic).get("error").text()); }
  /** The errors of this topic, by partition. */
  public Map<Integer, String> partitionErrors(String topic) { return byPartition(topic(topic).get("errors"), Json::text); }
  /** The id of the rule that fired for this request. */
  public Optional<String> rule() { return Optional.ofNullable(json.get("rule").text()); }
  /** "waiting", "answered", "unanswered" or "closed". */
  public String state() { return json.get("state").text(); }

  @Override public String toString() {
    return Stream.of(time(), "node", node(), client(), api(), "v" + version(), group().orElse(null), topics().isEmpty() ? null : topics(),
        state(), error().orElse(null), json.get("rule").text()).filter(Objects::nonNull).map(Object::toString).collect(Collectors.joining(" "));
  }

  private Json topic(String name) {
    return json.get("topics").items().stream().filter(topic -> name.equals(topic.get("topic").text())).findAny().orElse(new Json(null));
  }

  private static <T> Map<Integer, T> byPartition(Json values, Function<Json, T> convert) {
    Map<Integer, T> result = new TreeMap<>();
    values.fields(convert).forEach((partition, value) -> result.put(Integer.valueOf(partition), value));
    return result;
  }
}
