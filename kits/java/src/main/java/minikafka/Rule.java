package minikafka;

/** A fault that is in force, or was. If it never fires, its test fails. */
public final class Rule {
  private final Cluster cluster;
  private final String id;
  private final String description;
  private final boolean isOptional;
  private long hits;
  private boolean isGone;

  Rule(Cluster cluster, String id, String description, boolean isOptional) {
    this.cluster = cluster;
    this.id = id;
    this.description = description;
    this.isOptional = isOptional;
  }

  /** The name of the rule in the journal. */
  public String id() { return id; }

  /** How often it has fired. */
  public synchronized long hits() {
    ask("GET");
    return hits;
  }

  /** Deletes the rule, and lets the requests go that it holds. It may be repeated. */
  public synchronized void release() {
    ask("DELETE");
    isGone = true;
  }

  @Override public synchronized String toString() { return id + " " + description + ", hits: " + hits; }

  boolean isOptional() { return isOptional; }

  private void ask(String method) {
    if (isGone) return;
    try {
      hits = cluster.call(method, "rules/" + id, null).get("hits").asLong();
    } catch (MiniKafkaException e) {
      if (e.status() != 404) throw e;
      isGone = true;
    }
  }
}
