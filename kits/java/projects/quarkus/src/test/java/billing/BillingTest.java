package billing;

import static java.time.Duration.ofSeconds;
import static minikafka.Subject.group;
import static minikafka.Subject.topic;
import static org.junit.jupiter.api.Assertions.assertEquals;

import io.quarkus.test.common.QuarkusTestResource;
import io.quarkus.test.junit.QuarkusTest;
import minikafka.Cluster;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

@QuarkusTest
@QuarkusTestResource(KafkaResource.class)
class BillingTest {
  Cluster kafka;

  @BeforeEach void awaitConsumer() { kafka.expect(group("billing").reading(true)).within(ofSeconds(60)); }
  @AfterEach void reset() { kafka.reset("empty"); }

  @ParameterizedTest @ValueSource(strings = {"7", "8"})
  void anOrderIsBilled(String order) {
    kafka.produce("orders", order);
    kafka.expect(topic("invoices").records(1), group("billing").lag(0)).within(ofSeconds(60));
    assertEquals("invoice for " + order, kafka.records("invoices").get(0).valueText());
  }
}
