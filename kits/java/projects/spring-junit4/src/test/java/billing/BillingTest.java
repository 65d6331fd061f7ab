package billing;

import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.Assert.assertEquals;

import java.util.concurrent.CompletableFuture;
import minikafka.Cluster;
import minikafka.MiniKafka;
import org.junit.Test;
import org.junit.runner.RunWith;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.test.context.junit4.SpringRunner;

/** The kit provides its beans and properties to a spring-kafka version whose clients it cannot manage. */
@RunWith(SpringRunner.class)
@SpringBootTest(classes = BillingTest.Billing.class, properties = "spring.kafka.consumer.auto-offset-reset=earliest")
@MiniKafka(singleNode = true, topics = "orders")
public class BillingTest {
  @Configuration
  @EnableAutoConfiguration
  static class Billing {
    final CompletableFuture<String> received = new CompletableFuture<>();

    @KafkaListener(topics = "orders", groupId = "billing") void bill(String order) { received.complete(order); }
  }

  @Autowired Billing billing;
  @Autowired Cluster kafka;
  @Autowired EmbeddedKafkaBroker broker;
  @Autowired KafkaTemplate<String, String> template;

  @Test public void aListenerReceivesAnOrder() throws Exception {
    assertEquals(kafka.bootstrap(), broker.getBrokersAsString());
    template.send("orders", "7");
    assertEquals("7", billing.received.get(60, SECONDS));
  }
}
