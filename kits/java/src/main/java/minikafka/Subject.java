package minikafka;

import java.util.List;
import java.util.Map;

/** What {@link Cluster#expect} waits for. Import the static methods. It is immutable. */
public final class Subject {
  private final Map<String, Object> fields;

  private Subject(Map<String, Object> fields) { this.fields = fields; }

  /** Has {@code records}, {@code start} and {@code end}; with {@code partition}, also {@code leader} and {@code isr}. */
  public static Subject topic(String name) { return new Subject(Map.of("topic", name)); }
  /** Has {@code state}, {@code members}, {@code lag} and {@code committed}; perhaps {@code onTopic} and {@code partition}. */
  public static Subject group(String id) { return new Subject(Map.of("group", id)); }
  /** Has {@code state}. */
  public static Subject node(int id) { return new Subject(Map.of("node", id)); }
  /** Has {@code state}. */
  public static Subject transaction(String transactionalId) { return new Subject(Map.of("transaction", transactionalId)); }
  /** Has {@code count}. */
  public static Subject requests(RequestFilter filter) { return new Subject(Map.of("requests", filter.fields())); }
  /** Has {@code hits}. */
  public static Subject rule(Rule rule) { return new Subject(Map.of("rule", rule.id())); }

  /** A wait sees states and not every step, so a number that keeps growing needs this. */
  public static Range atLeast(long least) { return new Range(Map.of("atLeast", least)); }
  public static Range atMost(long most) { return new Range(Map.of("atMost", most)); }
  /** Includes both ends. */
  public static Range between(long least, long most) { return new Range(Map.of("atLeast", least, "atMost", most)); }

  /** Narrows a group to one topic. */
  public Subject onTopic(String name) { return with("topic", name); }
  public Subject partition(int partition) { return with("partition", partition); }
  /** As Kafka names it, such as "Stable" for a group; or such as "killed" for a node. */
  public Subject state(String state) { return with("state", state); }
  public Subject leader(int node) { return with("leader", node); }
  public Subject isr(Integer... nodes) { return with("isr", List.of(nodes)); }
  /** Counts committed records, without markers. */
  public Subject records(long count) { return with("records", count); }
  public Subject records(Range count) { return with("records", count.limits); }
  public Subject start(long offset) { return with("start", offset); }
  public Subject start(Range offset) { return with("start", offset.limits); }
  public Subject end(long offset) { return with("end", offset); }
  public Subject end(Range offset) { return with("end", offset.limits); }
  public Subject members(long count) { return with("members", count); }
  public Subject members(Range count) { return with("members", count.limits); }
  public Subject lag(long records) { return with("lag", records); }
  public Subject lag(Range records) { return with("lag", records.limits); }
  public Subject committed(long offset) { return with("committed", offset); }
  public Subject committed(Range offset) { return with("committed", offset.limits); }
  public Subject count(long count) { return with("count", count); }
  public Subject count(Range count) { return with("count", count.limits); }
  public Subject hits(long count) { return with("hits", count); }
  public Subject hits(Range count) { return with("hits", count.limits); }
  @Override public String toString() { return Json.write(fields); }

  Map<String, Object> fields() { return fields; }
  private Subject with(String field, Object value) { return new Subject(Json.with(fields, field, value)); }

  /** The limits of a number. */
  public static final class Range {
    private final Map<String, Long> limits;

    private Range(Map<String, Long> limits) { this.limits = limits; }
  }
}
