package minikafka;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.RepeatedTest;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.core.reactive.ReactiveKafkaConsumerTemplate;
import org.springframework.kafka.core.reactive.ReactiveKafkaProducerTemplate;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;
import reactor.kafka.receiver.ReceiverOptions;
import reactor.kafka.sender.SenderOptions;

/** The reactive templates, which exist up to spring-kafka 3.3. */
@MiniKafka(topics = "orders", partitions = 1)
@SpringJUnitConfig
@DirtiesContext
class ReactiveTest {
  @Configuration(proxyBeanMethods = false)
  static class Shop {
    @Bean ReactiveKafkaProducerTemplate<String, String> sender(Cluster kafka) {
      return new ReactiveKafkaProducerTemplate<>(SenderOptions.<String, String>create(kafka.client().properties())
          .producerProperty("linger.ms", 2_000).withKeySerializer(new StringSerializer()).withValueSerializer(new StringSerializer()));
    }

    @Bean ReactiveKafkaConsumerTemplate<String, String> receiver(Cluster kafka) {
      return new ReactiveKafkaConsumerTemplate<>(ReceiverOptions.<String, String>create(kafka.client().properties())
          .consumerProperty("group.id", "billing").consumerProperty("auto.offset.reset", "earliest")
          .withKeyDeserializer(new StringDeserializer()).withValueDeserializer(new StringDeserializer()).subscription(List.of("orders")));
    }
  }

  @Autowired ReactiveKafkaProducerTemplate<String, String> sender;
  @Autowired ReactiveKafkaConsumerTemplate<String, String> receiver;

  @RepeatedTest(2) void aLingeringRecordStaysInItsTest() {
    sender.send("orders", "7").block(Support.PATIENCE);
    assertEquals("7", receiver.receive().blockFirst(Support.PATIENCE).value());
    sender.send("orders", "left over").subscribe();
  }
}
