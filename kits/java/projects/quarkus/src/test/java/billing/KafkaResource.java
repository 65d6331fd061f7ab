package billing;

import io.quarkus.test.common.QuarkusTestResourceLifecycleManager;
import java.util.Map;
import minikafka.Cluster;

/** Starts a cluster before the application, and injects it into the tests' Cluster fields. */
public class KafkaResource implements QuarkusTestResourceLifecycleManager {
  private Cluster kafka;

  @Override public Map<String, String> start() {
    kafka = Cluster.builder().singleNode().start();
    kafka.topic("orders").create();
    kafka.topic("invoices").create();
    kafka.snapshot("empty");
    return Map.of("kafka.bootstrap.servers", kafka.bootstrap());
  }

  @Override public void inject(TestInjector tests) { tests.injectIntoFields(kafka, new TestInjector.MatchesType(Cluster.class)); }
  @Override public void stop() { kafka.close(); }
}
