package minikafka;

import java.util.Map;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;

/** Gives the short heartbeat to an application's own consumer factories, which do not read spring.kafka.*. */
final class SpringHeartbeat implements BeanPostProcessor {
  @Override public Object postProcessAfterInitialization(Object bean, String name) {
    if (bean instanceof DefaultKafkaConsumerFactory) {
      DefaultKafkaConsumerFactory<?, ?> factory = (DefaultKafkaConsumerFactory<?, ?>) bean;
      Map<String, Object> given = factory.getConfigurationProperties();
      if (!given.containsKey("heartbeat.interval.ms") && !"consumer".equalsIgnoreCase(String.valueOf(given.get("group.protocol")))) {
        factory.updateConfigs(Map.of("heartbeat.interval.ms", SpringCluster.HEARTBEAT_MS));
      }
    }
    return bean;
  }
}
