package minikafka;

import java.time.Duration;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.stream.Collectors;

/** An assertion in the making. {@link #within} or {@link #now} checks it. */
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

  /** Once the subjects hold, they must go on holding for so long. This finds work that is done twice. */
  public Expectation stays(Duration time) {
    body.put("stays", time);
    return this;
  }

  /** Throws an {@link AssertionError} unless the subjects hold now. */
  public void now() { within(Duration.ZERO); }

  /** Returns as soon as the subjects hold, and throws an {@link AssertionError} with what was found if that takes longer. */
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
