package billing;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.admin.NewTopic;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.KafkaTemplate;

/** Writes one invoice for each order. */
@SpringBootApplication
public class Billing {
  private final KafkaTemplate<String, String> template;
  /** Kafka delivers an order again if its commit fails. A real service keeps this set in its database. */
  private final Set<String> billed = ConcurrentHashMap.newKeySet();

  Billing(KafkaTemplate<String, String> template) {
    this.template = template;
  }

  public static void main(String[] args) {
    SpringApplication.run(Billing.class, args);
  }

  @Bean
  static NewTopic orders() {
    return TopicBuilder.name("orders").partitions(3).build();
  }

  @Bean
  static NewTopic invoices() {
    return TopicBuilder.name("invoices").partitions(1).build();
  }

  /** Spring commits the order when this returns, so the invoice must be written by then. */
  @KafkaListener(topics = "orders", groupId = "billing")
  void bill(String order) {
    if (billed.contains(order)) return;
    template.send("invoices", order, "invoice for " + order).join();
    billed.add(order);
  }
}
