package minikafka;

import static minikafka.Support.values;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.junit.jupiter.api.Test;
import org.springframework.beans.BeanWrapperImpl;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.DltHandler;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.annotation.TopicPartition;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.core.ConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.core.ProducerFactory;
import org.springframework.kafka.core.RoutingKafkaTemplate;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.requestreply.ReplyingKafkaTemplate;
import org.springframework.kafka.transaction.KafkaTransactionManager;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.test.annotation.DirtiesContext;

/** Each kind of template, factory and container works again after a reset. All listeners begin at the latest offset. */
@MiniKafka(singleNode = true, partitions = 1, topics = {"orders", "requests", "replies", "pattern-1", "unread"})
@SpringBootTest(classes = SpringKindsTest.Shop.class,
    properties = {"spring.config.name=none", "spring.main.banner-mode=off", "spring.kafka.consumer.fetch-max-wait=50"})
@DirtiesContext
class SpringKindsTest {
  @Configuration(proxyBeanMethods = false)
  @EnableAutoConfiguration
  static class Shop {
    @Autowired Cluster kafka;

    /** These factories are not beans. */
    <T> DefaultKafkaProducerFactory<T, T> producers(Map<String, Object> more) {
      Map<String, Object> settings = kafka.client().properties();
      settings.putAll(Map.of("key.serializer", StringSerializer.class, "value.serializer", StringSerializer.class));
      settings.putAll(more);
      return new DefaultKafkaProducerFactory<>(settings);
    }

    @Bean Listeners listeners() { return new Listeners(); }
    @Bean KafkaTemplate<String, String> plain(ProducerFactory<String, String> factory) { return new KafkaTemplate<>(factory); }
    @Bean KafkaTemplate<String, String> transactional() { return new KafkaTemplate<>(producers(Map.of("transactional.id", "shop-"))); }
    @Bean RoutingKafkaTemplate routing() { return new RoutingKafkaTemplate(Map.of(Pattern.compile(".*"), producers(Map.of("linger.ms", 60_000)))); }

    @Bean KafkaTemplate<String, String> perThread() {
      DefaultKafkaProducerFactory<String, String> factory = producers(Map.of("linger.ms", 60_000));
      factory.setProducerPerThread(true);
      return new KafkaTemplate<>(factory);
    }

    @Bean ReplyingKafkaTemplate<String, String, String> replying(ProducerFactory<String, String> factory, ConsumerFactory<String, String> consumers) {
      ContainerProperties replies = new ContainerProperties("replies");
      replies.setGroupId("replies");
      return new ReplyingKafkaTemplate<>(factory, new KafkaMessageListenerContainer<>(consumers, replies));
    }

    /** The transaction manager is set by name, because its setter differs between versions. */
    @Bean ConcurrentKafkaListenerContainerFactory<String, String> exactlyOnce(ConsumerFactory<String, String> consumers, KafkaTemplate<String, String> transactional) {
      var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
      factory.setConsumerFactory(consumers);
      factory.setReplyTemplate(transactional);
      var properties = new BeanWrapperImpl(factory.getContainerProperties());
      properties.setPropertyValue(properties.isWritableProperty("kafkaAwareTransactionManager") ? "kafkaAwareTransactionManager" : "transactionManager",
          new KafkaTransactionManager<>(transactional.getProducerFactory()));
      return factory;
    }
  }

  static class Listeners {
    final BlockingQueue<String> heard = new LinkedBlockingQueue<>();

    @KafkaListener(id = "echo", topics = "requests", containerFactory = "exactlyOnce") @SendTo
    String echo(String request) { return "re " + request; }

    @KafkaListener(id = "new", topics = "orders", properties = "group.protocol=consumer") void newProtocol(String order) { heard.add("new " + order); }
    @KafkaListener(id = "batch", topics = "orders", batch = "true") void batch(List<String> orders) { orders.forEach(order -> heard.add("batch " + order)); }
    @KafkaListener(id = "pattern", topicPattern = "pattern-.*") void pattern(String order) { heard.add("pattern " + order); }
    @KafkaListener(id = "stopped", topics = "orders", autoStartup = "false") void stopped(String order) { heard.add("stopped " + order); }

    @KafkaListener(id = "assigned", topicPartitions = @TopicPartition(topic = "orders", partitions = "0"))
    void assigned(String order) { heard.add("assigned " + order); }

    @RetryableTopic(attempts = "1", kafkaTemplate = "plain") @KafkaListener(id = "failing", topics = "poison")
    void fail(String order) { throw new IllegalStateException(order); }

    @DltHandler void deadLetter(String order) { heard.add("dead " + order); }
  }

  @Autowired Listeners listeners;
  @Autowired KafkaTemplate<String, String> transactional;
  @Autowired KafkaTemplate<String, String> perThread;
  @Autowired RoutingKafkaTemplate routing;
  @Autowired ReplyingKafkaTemplate<String, String, String> replying;

  @RepeatedTest(3) void everyKindWorks(Cluster kafka, RepetitionInfo repetition) throws Exception {
    String order = "order " + repetition.getCurrentRepetition();
    for (String topic : List.of("orders", "pattern-1", "poison")) kafka.produce(topic, order);
    assertEquals("re " + order, replying.sendAndReceive(new ProducerRecord<>("requests", order), Support.PATIENCE).get().value());
    Set<String> heard = new HashSet<>();
    for (int i = 0; i < 5; i++) heard.add(listeners.heard.poll(60, TimeUnit.SECONDS));
    assertEquals(Stream.of("new ", "batch ", "pattern ", "assigned ", "dead ").map(kind -> kind + order).collect(Collectors.toSet()), heard);

    transactional.executeInTransaction(template -> template.send("created-automatically", order));
    kafka.expect(Subject.topic("created-automatically").records(1)).within(Support.PATIENCE);

    routing.getProducerFactory("orders").createProducer().flush();
    perThread.flush();
    assertEquals(List.of(), values(kafka, "unread"));
    // These linger in their producers, and must not reach the next test.
    routing.send("unread", "left over");
    perThread.send("unread", "left over");
  }

  @Test void classicListenersHaveAShortHeartbeat(@Autowired KafkaListenerEndpointRegistry registry) {
    assertEquals("50", String.valueOf(SpringListeners.property(registry.getListenerContainer("batch"), "heartbeat.interval.ms")));
  }

  @AfterAll static void closeProducers(@Autowired KafkaTemplate<String, String> transactional, @Autowired KafkaTemplate<String, String> perThread,
      @Autowired RoutingKafkaTemplate routing) {
    perThread.getProducerFactory().closeThreadBoundProducer();
    transactional.getProducerFactory().reset();
    routing.getProducerFactory("orders").reset();
  }
}
