package minikafka;

import java.time.Instant;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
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
  public Optional<String> group() { return Optional.ofNullable(json.get("group").text()); }
  public Optional<String> error() { return Optional.ofNullable(json.get("error").text()); }
  /** "waiting", "answered", "unanswered" or "closed". */
  public String state() { return json.get("state").text(); }

  @Override public String toString() {
    return Stream.of(time(), "node", node(), client(), api(), "v" + version(), group().orElse(null), topics().isEmpty() ? null : topics(),
        state(), error().orElse(null), json.get("rule").text()).filter(Objects::nonNull).map(Object::toString).collect(Collectors.joining(" "));
  }
}
