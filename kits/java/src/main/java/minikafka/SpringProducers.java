package minikafka;

import static org.springframework.test.util.ReflectionTestUtils.invokeMethod;

import java.time.Duration;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import org.apache.kafka.clients.producer.Producer;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.core.ProducerFactory;
import org.springframework.util.ClassUtils;

/**
 * The producers behind an application's templates and producer factories. It takes each bean before its initialization, so it sees
 * neither the mocks that replace beans nor the spies that wrap them, which would count its calls.
 */
final class SpringProducers implements BeanPostProcessor {
  private static final String REACTIVE_TEMPLATE = "org.springframework.kafka.core.reactive.ReactiveKafkaProducerTemplate";
  private static final String ROUTING_TEMPLATE = "org.springframework.kafka.core.RoutingKafkaTemplate";
  /** Since spring-kafka 2.5. */
  private static final boolean HAS_LISTENERS = ClassUtils.hasAtLeastOneMethodWithName(DefaultKafkaProducerFactory.class, "addListener");
  private static final Duration FLUSH_TIMEOUT = Duration.ofSeconds(60);
  private final Set<DefaultKafkaProducerFactory<?, ?>> factories = ConcurrentHashMap.newKeySet();
  /** The open producers of factories that share one among all threads. */
  private final Set<Producer<?, ?>> sharedProducers = ConcurrentHashMap.newKeySet();
  private final Set<KafkaTemplate<?, ?>> withCustomFactory = ConcurrentHashMap.newKeySet();
  private final Set<Object> reactiveTemplates = ConcurrentHashMap.newKeySet();

  @Override public Object postProcessBeforeInitialization(Object bean, String name) {
    if (bean instanceof DefaultKafkaProducerFactory) addFactory(bean);
    else if (SpringBeans.isA(bean, ROUTING_TEMPLATE)) SpringInternals.routedFactories(bean).forEach(this::addFactory);
    else if (bean instanceof KafkaTemplate) addTemplate((KafkaTemplate<?, ?>) bean);
    else if (bean.getClass().getName().equals(REACTIVE_TEMPLATE)) reactiveTemplates.add(bean);
    return bean;
  }

  void flush() {
    for (DefaultKafkaProducerFactory<?, ?> factory : factories) {
      if (!HAS_LISTENERS || factory.isProducerPerThread()) {
        // Only a reset reaches the producers of other threads. In spring-kafka 2.8, it does not close even this thread's.
        factory.closeThreadBoundProducer();
        factory.reset();
      } else if (factory.transactionCapable()) {
        // An old producer may have been fenced by the cluster's reset, or remember a topic that it has deleted: it then retries
        // AddPartitionsToTxn without the Metadata request that would create the topic again.
        factory.reset();
      }
    }
    sharedProducers.forEach(Producer::flush);
    withCustomFactory.stream().filter(template -> !template.isTransactional()).forEach(KafkaTemplate::flush);
    reactiveTemplates.forEach(SpringProducers::flushReactive);
  }

  private void addTemplate(KafkaTemplate<?, ?> template) {
    Object factory = SpringBeans.withoutProxy(template.getProducerFactory());
    if (factory instanceof DefaultKafkaProducerFactory) addFactory(factory);
    // Flushing a template also closes its producer, which MockProducerFactory and Mockito's mocks would notice.
    else if (factory != null && !factory.getClass().getSimpleName().contains("Mock")) withCustomFactory.add(template);
  }

  private void addFactory(Object candidate) {
    Object target = SpringBeans.withoutProxy(candidate);
    if (!(target instanceof DefaultKafkaProducerFactory)) return;
    DefaultKafkaProducerFactory<?, ?> factory = (DefaultKafkaProducerFactory<?, ?>) target;
    if (factories.add(factory) && HAS_LISTENERS) Tracker.attach(factory, sharedProducers);
  }

  /** Uses reflection, so that the kit builds without Reactor. */
  private static void flushReactive(Object template) {
    Function<Producer<?, ?>, Boolean> flush = producer -> {
      producer.flush();
      return true;
    };
    Object flushed = invokeMethod(template, "doOnProducer", flush);
    if (flushed != null) invokeMethod(flushed, "block", FLUSH_TIMEOUT);
  }

  /** A class of its own, which is not loaded if its interface is missing. */
  private static final class Tracker<K, V> implements ProducerFactory.Listener<K, V> {
    private final ProducerFactory<K, V> factory;
    private final Set<Producer<?, ?>> open;

    private Tracker(ProducerFactory<K, V> factory, Set<Producer<?, ?>> open) {
      this.factory = factory;
      this.open = open;
    }

    static <K, V> void attach(DefaultKafkaProducerFactory<K, V> factory, Set<Producer<?, ?>> open) { factory.addListener(new Tracker<>(factory, open)); }

    @Override public void producerAdded(String id, Producer<K, V> producer) {
      if (!factory.transactionCapable() && !factory.isProducerPerThread()) open.add(producer);
    }

    @Override public void producerRemoved(String id, Producer<K, V> producer) { open.remove(producer); }
  }
}
