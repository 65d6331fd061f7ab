package minikafka;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.ShareKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultShareConsumerFactory;
import org.springframework.test.annotation.DirtiesContext;

/** A share group's listener gets the first record of each test. */
@MiniKafka(topics = "orders")
@SpringBootTest(classes = ShareTest.Workers.class)
@DirtiesContext
class ShareTest {
  @Configuration(proxyBeanMethods = false)
  @EnableAutoConfiguration
  static class Workers {
    final BlockingQueue<String> heard = new LinkedBlockingQueue<>();

    @Bean static ShareKafkaListenerContainerFactory<String, String> share(Cluster kafka) {
      return new ShareKafkaListenerContainerFactory<>(new DefaultShareConsumerFactory<>(kafka.client().properties(), StringDeserializer::new, StringDeserializer::new));
    }

    @KafkaListener(id = "workers", topics = "orders", containerFactory = "share", concurrency = "2")
    void work(ConsumerRecord<String, String> order) { heard.add(order.value()); }
  }

  @RepeatedTest(3) void anOrderIsHeard(Cluster kafka, @Autowired Workers workers, RepetitionInfo repetition) throws InterruptedException {
    String order = "order " + repetition.getCurrentRepetition();
    kafka.produce("orders", order);
    assertEquals(order, workers.heard.poll(60, TimeUnit.SECONDS));
  }
}
