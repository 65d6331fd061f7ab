package minikafka;

import static org.springframework.test.util.ReflectionTestUtils.invokeMethod;

import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Function;
import java.util.stream.Stream;
import org.apache.kafka.clients.producer.Producer;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.core.ProducerFactory;

/** The producers behind an application's templates and producer factories. */
final class SpringProducers {
  private static final String REACTIVE_TEMPLATE = "org.springframework.kafka.core.reactive.ReactiveKafkaProducerTemplate";
  private static final Duration FLUSH_TIMEOUT = Duration.ofSeconds(60);
  private final SpringBeans beans;

  SpringProducers(SpringBeans beans) { this.beans = beans; }

  void flush() {
    factories().forEach(factory -> {
      SpringBeans.field(factory, "producer", Producer.class).ifPresent(producer -> producer.flush());
      if (SpringBeans.field(factory, "producerPerThread", Boolean.class).orElse(false)) {
        // Only a reset reaches the producers of other threads. In spring-kafka 2.8, it does not close even this thread's.
        factory.closeThreadBoundProducer();
        factory.reset();
      }
    });
    beans.ofType(KafkaTemplate.class).filter(template -> hasCustomFactory(template) && !template.isTransactional()).forEach(template -> template.flush());
    beans.ofType(Object.class).filter(bean -> bean.getClass().getName().equals(REACTIVE_TEMPLATE))
        .forEach(template -> SpringBeans.field(template, "sender", Object.class).ifPresent(SpringProducers::flushReactive));
  }

  /**
   * Makes the factories create new transactional producers. An old one may have been fenced by the reset, or remember a topic that
   * the reset has deleted: it then retries AddPartitionsToTxn without the Metadata request that would create the topic again.
   */
  void closeTransactional() {
    factories().filter(factory -> SpringBeans.field(factory, "transactionIdPrefix", String.class).isPresent()).forEach(DefaultKafkaProducerFactory::reset);
  }

  private Stream<DefaultKafkaProducerFactory<?, ?>> factories() {
    Stream<Object> ofTemplates = beans.ofType(KafkaTemplate.class).flatMap(template -> SpringBeans.field(template, "producerFactory", Object.class).stream());
    Stream<Object> routed = beans.ofType(KafkaTemplate.class).flatMap(template -> routes(template).stream()).flatMap(routes -> routes.values().stream());
    return Stream.concat(beans.ofType(ProducerFactory.class), Stream.concat(ofTemplates, routed))
        .filter(DefaultKafkaProducerFactory.class::isInstance).distinct().map(factory -> (DefaultKafkaProducerFactory<?, ?>) factory);
  }

  /** The factories of a RoutingKafkaTemplate. */
  private static Optional<Map<?, ?>> routes(Object template) { return SpringBeans.field(template, "factoryMatchers", Map.class).map(map -> (Map<?, ?>) map); }

  /** Excludes MockProducerFactory and Mockito's mocks, because flushing a template also closes its producer. */
  private static boolean hasCustomFactory(Object template) {
    return routes(template).isEmpty() && SpringBeans.field(template, "producerFactory", Object.class)
        .filter(factory -> !(factory instanceof DefaultKafkaProducerFactory) && !factory.getClass().getSimpleName().contains("Mock")).isPresent();
  }

  /** Uses reflection, so that the kit builds without Reactor. */
  private static void flushReactive(Object sender) {
    if (!SpringBeans.field(sender, "hasProducer", AtomicBoolean.class).map(AtomicBoolean::get).orElse(false)) return;
    Function<Producer<?, ?>, Boolean> flush = producer -> {
      producer.flush();
      return true;
    };
    Object flushed = invokeMethod(sender, "doOnProducer", flush);
    invokeMethod(flushed, "block", FLUSH_TIMEOUT);
  }
}
