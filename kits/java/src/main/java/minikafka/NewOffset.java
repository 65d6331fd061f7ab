package minikafka;

import java.util.Map;

/** An immutable offset for {@link Group#setOffsets}. It applies to all partitions of the topic, unless you add {@link #partition}. */
public final class NewOffset {
  private final Map<String, Object> fields;

  private NewOffset(Map<String, Object> fields) { this.fields = fields; }

  public static NewOffset at(String topic, long offset) { return new NewOffset(Map.of("topic", topic, "offset", offset)); }
  public static NewOffset earliest(String topic) { return new NewOffset(Map.of("topic", topic, "offset", "earliest")); }
  public static NewOffset latest(String topic) { return new NewOffset(Map.of("topic", topic, "offset", "latest")); }
  public NewOffset partition(int partition) { return new NewOffset(Json.with(fields, "partition", partition)); }
  @Override public String toString() { return Json.write(fields); }

  Map<String, Object> fields() { return fields; }
}
