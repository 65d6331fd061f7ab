package minikafka;

/** Injects a fault into matching requests. A rule that never fires fails the test, unless it is optional. */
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

  /** The rule's id as shown in the request log, such as "r1". */
  public String id() { return id; }

  /** Returns how many times the rule has fired, even after a release or reset. */
  public synchronized long hits() {
    ask("GET");
    return hits;
  }

  /** Deletes the rule and unblocks the requests it holds. Calling it again has no effect. */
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
