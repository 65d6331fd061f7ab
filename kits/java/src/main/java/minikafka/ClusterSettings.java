package minikafka;

/** Where the cluster is more lenient than Apache Kafka, as it was at the time of the call. */
public final class ClusterSettings {
  private final Json json;

  ClusterSettings(Json json) { this.json = json; }

  /** See {@link Cluster#setWaitForSlowNodes}. */
  public boolean waitForSlowNodes() { return json.get("waitForSlowNodes").isTrue(); }
  /** See {@link Cluster#setWaitForAutoCreatedTopics}. */
  public boolean waitForAutoCreatedTopics() { return json.get("waitForAutoCreatedTopics").isTrue(); }
  @Override public String toString() { return json.toString(); }
}
