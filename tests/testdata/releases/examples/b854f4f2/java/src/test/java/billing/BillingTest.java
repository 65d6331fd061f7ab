package billing;

import static java.time.Duration.ofSeconds;
import static java.util.stream.Collectors.toList;
import static minikafka.Api.PRODUCE;
import static minikafka.Subject.group;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import minikafka.Cluster;
import minikafka.KafkaRecord;
import minikafka.MiniKafka;
import org.junit.jupiter.api.Test;
import org.springframework.boot.test.context.SpringBootTest;

@SpringBootTest
@MiniKafka
class BillingTest {
  @Test
  void anOrderGetsAnInvoice(Cluster kafka) {
    kafka.produce("orders", "8");
    assertEquals(List.of("invoice for 8"), invoices(kafka));
  }

  @Test
  void oneInvoiceThoughTheResponseIsLost(Cluster kafka) {
    var fault = kafka.when(PRODUCE).topic("invoices").closeAfterwards().times(1);
    kafka.produce("orders", "7");
    assertEquals(List.of("invoice for 7"), invoices(kafka));
    assertEquals(1, fault.hits());
  }

  /** The invoices, once all orders are billed. */
  private static List<String> invoices(Cluster kafka) {
    kafka.expect(group("billing").onTopic("orders").lag(0)).within(ofSeconds(60));
    return kafka.records("invoices").stream().map(KafkaRecord::valueText).collect(toList());
  }
}
