package minikafka;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/** A handle for a topic, with optional settings for {@link #create()}: {@code kafka.topic("orders").partitions(3).create()}. */
public final class Topic {
  private final Cluster cluster;
  private final String name;
  private final Map<String, Object> wishes;

  Topic(Cluster cluster, String name, Map<String, Object> wishes) {
    this.cluster = cluster;
    this.name = name;
    this.wishes = wishes;
  }

  public Topic partitions(int count) { return wish("partitions", count); }
  public Topic replicas(int count) { return wish("replicas", count); }

  public Topic config(String key, Object value) {
    return wish("configs", Json.with(new Json(wishes).get("configs").fields(Json::value), key, value.toString()));
  }

  /** Creates the topic, or updates the given settings if it already exists. */
  public Topic create() {
    cluster.ledger().finish(this);
    cluster.call("PUT", path(), wishes);
    return this;
  }

  public void delete() { cluster.call("DELETE", path(), null); }
  /** Rolls the active segments of a compacted topic, compacts it, and returns the number of removed records. */
  public long compact() { return cluster.call("POST", path() + "/compact", null).get("recordsRemoved").asLong(); }
  /** The topic's configuration overrides, excluding defaults. */
  public Map<String, String> configs() { return cluster.get(path()).get("configs").fields(Json::text); }
  /** The topic's current partitions. */
  public List<Partition> partitions() { return cluster.get(path()).get("partitions").items(one -> partition(one.get("partition").asInt())); }
  public Partition partition(int id) { return new Partition(cluster, path(), id); }

  List<KafkaRecord> produce(List<KafkaRecord> records) {
    Object body = records.stream().map(KafkaRecord::fields).collect(Collectors.toList());
    List<Json> places = cluster.call("POST", path() + "/records", body).get("records").items();
    return IntStream.range(0, places.size()).mapToObj(i -> records.get(i).at(places.get(i))).collect(Collectors.toList());
  }

  List<KafkaRecord> records() {
    List<KafkaRecord> records = new ArrayList<>();
    for (String from = "offset=0"; from != null; ) {
      Json page = cluster.get(path() + "/records?limit=1000&maxBytes=1048576&" + from);
      if (!page.get("unavailable").items().isEmpty()) {
        throw new MiniKafkaException("The partitions " + page.get("unavailable") + " of " + name + " are unavailable");
      }
      for (Json record : page.get("records").items()) {
        if (!record.get("transaction").isNull() && !record.get("transaction").text().equals("committed")) continue;
        if (record.get("cut").isTrue()) {
          throw new MiniKafkaException("Record " + record.get("offset") + " of " + name + "-" + record.get("partition") + " is too large. Read it with a consumer");
        }
        records.add(new KafkaRecord(record.fields(Json::value)));
      }
      from = page.get("hasNewer").isTrue() ? "after=" + Http.encode(page.get("newer").text()) : null;
    }
    return records;
  }

  private String path() { return "topics/" + Http.encode(name); }

  private Topic wish(String field, Object value) {
    Topic next = new Topic(cluster, name, Json.with(wishes, field, value));
    cluster.ledger().finish(this);
    cluster.ledger().begin(next, "The topic " + name + " was never created: end the chain with create()");
    return next;
  }
}
