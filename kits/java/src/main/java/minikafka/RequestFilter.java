package minikafka;

import java.util.Map;
import java.util.stream.Collectors;

/** An immutable filter for the request log: {@code RequestFilter.all().api(PRODUCE).topic("orders")}. */
public final class RequestFilter {
  private final Map<String, Object> fields;

  private RequestFilter(Map<String, Object> fields) { this.fields = fields; }

  public static RequestFilter all() { return new RequestFilter(Map.of()); }
  public RequestFilter api(Api api) { return api(api.toString()); }
  public RequestFilter api(String api) { return with("api", api); }
  public RequestFilter topic(String topic) { return with("topic", topic); }
  public RequestFilter partition(int partition) { return with("partition", partition); }
  public RequestFilter group(String group) { return with("group", group); }
  public RequestFilter client(String client) { return with("client", client); }
  public RequestFilter node(int node) { return with("node", node); }
  public RequestFilter transactionalId(String id) { return with("transactionalId", id); }
  public RequestFilter error(String error) { return with("error", error); }
  public RequestFilter rule(Rule rule) { return with("rule", rule.id()); }
  /** Matches requests whose {@link Request#seq()} is at least this value. */
  public RequestFilter since(long seq) { return with("since", seq); }

  Map<String, Object> fields() { return fields; }

  String query() {
    return fields.isEmpty() ? "" : fields.keySet().stream().map(key -> key + "=" + Http.encode(fields.get(key))).collect(Collectors.joining("&", "?", ""));
  }

  private RequestFilter with(String field, Object value) { return new RequestFilter(Json.with(fields, field, value)); }
}
