package minikafka;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.mockito.Mockito.mock;
import static org.mockito.Mockito.never;
import static org.mockito.Mockito.verify;

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.RepeatedTest;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Lazy;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.listener.MessageListener;
import org.springframework.kafka.listener.MessageListenerContainer;
import org.springframework.test.annotation.DirtiesContext;

/** The kit leaves mocks and lazy beans alone, and waits for a container that is not a bean. */
@MiniKafka(topics = "orders")
@SpringBootTest(classes = MocksTest.Shop.class)
@DirtiesContext
class MocksTest {
  @Configuration(proxyBeanMethods = false)
  @EnableAutoConfiguration
  static class Shop {
    @Bean KafkaTemplate<?, ?> template() { return mock(KafkaTemplate.class); }
    @Bean MessageListenerContainer container() { return mock(KafkaMessageListenerContainer.class); }
    @Bean @Lazy KafkaTemplate<?, ?> unused() { throw new AssertionError("A lazy bean was created"); }
  }

  static final BlockingQueue<String> HEARD = new LinkedBlockingQueue<>();
  static MessageListenerContainer own;

  @BeforeAll static void listen(@Autowired ConcurrentKafkaListenerContainerFactory<?, ?> factory) {
    own = factory.createContainer("orders");
    own.getContainerProperties().setGroupId("own");
    own.setupMessageListener((MessageListener<String, String>) order -> HEARD.add(order.value()));
    own.start();
  }

  @AfterAll static void stop() { own.stop(); }

  @RepeatedTest(2) void works(Cluster kafka, @Autowired KafkaTemplate<?, ?> template) throws InterruptedException {
    kafka.produce("orders", "7");
    assertEquals("7", HEARD.poll(60, TimeUnit.SECONDS));
    verify(template, never()).flush();
  }
}
