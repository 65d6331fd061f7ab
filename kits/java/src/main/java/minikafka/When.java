package minikafka;

import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;

/** A rule in the making: which requests, then what happens to them, then how often. The last call puts it in force. */
public final class When {
  private final Cluster cluster;
  private final Ledger ledger;
  private final Map<String, Object> when;
  private final Map<String, Object> rule = new LinkedHashMap<>();
  private boolean isOptional;

  When(Cluster cluster, Ledger ledger, Map<String, Object> when) {
    this.cluster = cluster;
    this.ledger = ledger;
    this.when = new LinkedHashMap<>(when);
    rule.put("when", this.when);
    ledger.begin(this, "This rule was never in force: end it with times(n) or always()");
  }

  public When topic(String topic) { return set(when, "topic", topic); }
  public When partition(int partition) { return set(when, "partition", partition); }
  public When group(String group) { return set(when, "group", group); }
  /** A client id. As in other names, {@code *} ends a prefix. */
  public When client(String client) { return set(when, "client", client); }
  public When node(int node) { return set(when, "node", node); }
  /** Lets so many matching requests pass first. */
  public When after(int count) { return set(rule, "after", count); }
  /** Matches the requests of other brokers, and not those of clients. */
  public When betweenBrokers() { return set(rule, "between", true); }
  /** Acts when the work is done and the client has not heard of it, and not when the request arrives. */
  public When atAnswer() { return set(rule, "at", "answer"); }
  /** Serves a delayed or held request even if its client has left. */
  public When serveAbandoned() { return set(rule, "serveAbandoned", true); }

  /** Lets the test pass even if the rule never fires. */
  public When optional() {
    isOptional = true;
    return this;
  }

  /** Answers with an error, by Kafka's name, such as "NOT_ENOUGH_REPLICAS". */
  public Then fail(String error) { return new Then("error", error); }
  public Then delay(Duration time) { return new Then("delay", time); }
  /** Tells the client that it has exceeded a quota. */
  public Then throttle(Duration time) { return new Then("throttle", time); }
  /** Keeps the request waiting until {@link Rule#release()}. */
  public Then hold() { return new Then("hold", true); }
  /** Closes the connection before the work is done. */
  public Then close() { return new Then("close", true); }
  /** Loses the response: does the work, and then closes the connection. */
  public Then closeAfterwards() { return atAnswer().close(); }

  private When set(Map<String, Object> fields, String field, Object value) {
    fields.put(field, value);
    return this;
  }

  /** A rule that only lacks how often it fires. */
  public final class Then {
    private Then(String action, Object value) { rule.put("then", Map.of(action, value)); }

    /** Puts the rule in force, to fire at most so often. */
    public Rule times(int count) { return add(count); }
    /** Puts the rule in force until it is released. */
    public Rule always() { return add(null); }

    private Rule add(Integer times) {
      ledger.finish(When.this);
      if (times != null) rule.put("times", times);
      Rule added = new Rule(cluster, cluster.call("POST", "rules", rule).get("id").text(), Json.write(rule), isOptional);
      ledger.rules().add(added);
      return added;
    }
  }
}
