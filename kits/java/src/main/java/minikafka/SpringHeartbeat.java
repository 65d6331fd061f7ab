package minikafka;

import java.util.Map;
import java.util.Properties;
import java.util.function.Function;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.SmartLifecycle;
import org.springframework.core.env.MapPropertySource;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.util.ClassUtils;

/**
 * Shortens the heartbeat interval of classic consumers, because a reset waits for it.
 *
 * <p>Since Kafka 4, a consumer with group.protocol=consumer rejects the property, and any user of a factory can choose that protocol.
 * So it is set on each listener container, just before the containers start. With older clients it is also a default of the factories,
 * which reaches the consumers that the kit cannot see.
 */
final class SpringHeartbeat implements SmartLifecycle {
  private static final String KEY = "heartbeat.interval.ms";
  /** The client has no public API for its version, but this public class is new in 4.0. */
  private static final boolean IS_KAFKA_4 = SpringCluster.isPresent("org.apache.kafka.clients.consumer.SubscriptionPattern");
  private final SpringListeners listeners;
  private volatile boolean isRunning;

  private SpringHeartbeat(SpringListeners listeners) { this.listeners = listeners; }

  static void install(ConfigurableApplicationContext context, SpringListeners listeners) {
    context.getBeanFactory().registerSingleton("minikafka.SpringHeartbeat", new SpringHeartbeat(listeners));
    if (IS_KAFKA_4) return;
    context.getEnvironment().getPropertySources()
        .addLast(new MapPropertySource("minikafka-defaults", Map.of("spring.kafka.consumer.heartbeat-interval", SpringCluster.HEARTBEAT_MS)));
    if (!ClassUtils.hasAtLeastOneMethodWithName(DefaultKafkaConsumerFactory.class, "updateConfigs")) return;
    context.getBeanFactory().addBeanPostProcessor(new BeanPostProcessor() {
      @Override public Object postProcessAfterInitialization(Object bean, String name) {
        if (bean instanceof DefaultKafkaConsumerFactory) {
          DefaultKafkaConsumerFactory<?, ?> factory = (DefaultKafkaConsumerFactory<?, ?>) bean;
          if (needsInterval(factory.getConfigurationProperties()::get)) factory.updateConfigs(Map.of(KEY, SpringCluster.HEARTBEAT_MS));
        }
        return bean;
      }
    });
  }

  @Override public void start() {
    isRunning = true;
    listeners.all().filter(one -> !SpringListeners.isShare(one) && needsInterval(key -> SpringListeners.property(one, key))).forEach(container -> {
      // Containers can share one Properties object.
      Properties given = container.getContainerProperties().getKafkaConsumerProperties(), copy = new Properties(given);
      copy.putAll(given);
      copy.setProperty(KEY, SpringCluster.HEARTBEAT_MS);
      container.getContainerProperties().setKafkaConsumerProperties(copy);
    });
  }

  @Override public void stop() { isRunning = false; }
  @Override public boolean isRunning() { return isRunning; }
  @Override public int getPhase() { return Integer.MIN_VALUE; }

  private static boolean needsInterval(Function<String, Object> property) {
    return property.apply(KEY) == null && !"consumer".equalsIgnoreCase(String.valueOf(property.apply("group.protocol")).strip());
  }
}
