package minikafka;

import java.time.Duration;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.stream.Collectors;

/** An assertion builder. Call {@link #within} or {@link #now} to check it. */
public final class Expectation {
  private final Cluster cluster;
  private final Ledger ledger;
  private final Map<String, Object> body = new LinkedHashMap<>();

  Expectation(Cluster cluster, Ledger ledger, Subject... subjects) {
    this.cluster = cluster;
    this.ledger = ledger;
    body.put("that", Arrays.stream(subjects).map(Subject::fields).collect(Collectors.toList()));
    ledger.begin(this, "This expectation was never checked: end it with within(time) or now()");
  }

  /** Requires the conditions to remain true for this duration, which catches late duplicates. */
  public Expectation stays(Duration time) {
    body.put("stays", time);
    return this;
  }

  /** Checks once, and throws an {@link AssertionError} unless all conditions are true. */
  public void now() { within(Duration.ZERO); }

  /** Waits until all conditions are true. On timeout, throws an {@link AssertionError} with the actual values. */
  public void within(Duration time) {
    ledger.finish(this);
    body.put("within", time);
    try {
      cluster.call("POST", "expect", body);
    } catch (MiniKafkaException e) {
      if (e.status() != 409) throw e;
      throw new AssertionError(e.getMessage() + String.join("", e.context().get("nearest").items(request -> "\n  nearest request: " + request)));
    }
  }
}
