package minikafka;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.TopicExistsException;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.condition.EmbeddedKafkaCondition;
import org.springframework.kafka.test.utils.KafkaTestUtils;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;

/** Tests written for {@code @EmbeddedKafka}, in which only the annotation was replaced. */
class EmbeddedBrokerTest {
  static void use(EmbeddedKafkaBroker broker) {
    assertEquals(Set.of("orders"), broker.getTopics());
    broker.addTopics("invoices");
    assertEquals(TopicExistsException.class, broker.addTopicsWithResults("invoices").get("invoices").getCause().getClass());
    Map<String, Object> settings = KafkaTestUtils.consumerProps("readers", "false", broker);
    settings.put("fetch.max.wait.ms", 10);
    try (var producer = new KafkaProducer<Integer, String>(KafkaTestUtils.producerProps(broker)); var consumer = new KafkaConsumer<Integer, String>(settings)) {
      assertEquals(3, broker.getPartitionsPerTopic());
      assertEquals(3, producer.partitionsFor("automatic").size());
      producer.send(new ProducerRecord<>("orders", "7"));
      producer.flush();
      broker.consumeFromAllEmbeddedTopics(consumer);
      assertEquals(6, consumer.assignment().size());
      assertEquals("7", KafkaTestUtils.getSingleRecord(consumer, "orders").value());
      consumer.unsubscribe();
      broker.consumeFromAnEmbeddedTopic(consumer, true, "orders");
      producer.send(new ProducerRecord<>("orders", "8"));
      producer.flush();
      assertEquals("8", KafkaTestUtils.getSingleRecord(consumer, "orders").value());
      assertThrows(IllegalStateException.class, () -> broker.consumeFromAnEmbeddedTopic(consumer, "automatic"));
    }
    Support.assertHas("kafkaPorts", assertThrows(UnsupportedOperationException.class, () -> broker.kafkaPorts(1)).getMessage());
  }

  @MiniKafka(singleNode = true, topics = "orders", partitions = 3)
  @SpringJUnitConfig(ResetTest.Empty.class)
  static class AsBean {
    @Autowired EmbeddedKafkaBroker broker;
    @Value("#{embeddedKafka.brokersAsString}") String brokers;

    @RepeatedTest(2) void works() {
      assertEquals(brokers, System.getProperty("spring.embedded.kafka.brokers"));
      use(broker);
    }
  }

  @MiniKafka(singleNode = true, topics = "orders", partitions = 3)
  static class AsParameter {
    @Test void works(EmbeddedKafkaBroker broker, Cluster kafka) {
      assertEquals(kafka.bootstrap(), EmbeddedKafkaCondition.getBroker().getBrokersAsString());
      use(broker);
    }
  }

  @MiniKafka(singleNode = true, topics = "orders")
  static class InAStaticField {
    static EmbeddedKafkaBroker broker;

    @BeforeAll static void seed() {
      broker = EmbeddedKafkaCondition.getBroker();
      broker.addTopics(new NewTopic("seeded", 1, (short) 1));
    }

    @RepeatedTest(2) void works() {
      assertEquals(Set.of("orders", "seeded"), broker.getTopics());
      broker.addTopics("own");
    }
  }

  @Test void theBrokerIsABean() { new Support.Run(false, AsBean.class).assertPassed(2); }

  @Test void theBrokerNeedsNoContext() {
    new Support.Run(false, AsParameter.class, InAStaticField.class).assertPassed(3);
    assertNull(EmbeddedKafkaCondition.getBroker());
  }

  @Test void anyClusterCanBeWrapped() {
    try (Cluster kafka = Cluster.builder().singleNode().start()) {
      assertEquals(kafka.bootstrap(), MiniKafkaBroker.of(kafka, 4, "orders").brokerListProperty("own.brokers").getBrokersAsString());
      for (String name : Set.of("own.brokers", "spring.embedded.kafka.brokers")) assertEquals(kafka.bootstrap(), System.clearProperty(name));
      assertEquals(4, kafka.topic("orders").partitions().size());
    }
  }
}
