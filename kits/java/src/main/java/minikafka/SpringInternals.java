package minikafka;

import java.lang.reflect.Field;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.util.ReflectionUtils;

/**
 * The only fields of a library that the kit reads without a public accessor, because spring-kafka has none. If a version lacks one, the
 * kit warns and goes on without it. SpringKindsTest, ShareTest and EmbeddedBrokerTest need them all, and run on each supported version.
 */
final class SpringInternals {
  private static final Set<String> MISSING = ConcurrentHashMap.newKeySet();

  private SpringInternals() {}

  /** Empty for a mock. */
  static Optional<Object> consumerFactory(Object container, boolean isShare) {
    return read(container.getClass(), container, isShare ? "shareConsumerFactory" : "consumerFactory", Object.class);
  }

  static <T> Optional<T> replyContainer(Object template, Class<T> type) { return read(template.getClass(), template, "replyContainer", type); }

  static Collection<?> routedFactories(Object template) {
    return read(template.getClass(), template, "factoryMatchers", Map.class).<Collection<?>>map(routes -> routes.values()).orElse(List.of());
  }

  /** What EmbeddedKafkaCondition.getBroker() reads. */
  @SuppressWarnings("unchecked")
  static ThreadLocal<Object> embeddedBrokers(Class<?> condition) { return read(condition, null, "BROKERS", ThreadLocal.class).orElseGet(ThreadLocal::new); }

  private static <T> Optional<T> read(Class<?> owner, Object instance, String name, Class<T> type) {
    Field field = ReflectionUtils.findField(owner, name);
    if (field == null) {
      if (MISSING.add(name)) System.err.println("minikafka: this version of spring-kafka has no " + owner.getSimpleName() + "." + name + ", so the kit cannot manage that object");
      return Optional.empty();
    }
    ReflectionUtils.makeAccessible(field);
    return Optional.ofNullable(ReflectionUtils.getField(field, instance)).map(SpringBeans::withoutProxy).filter(type::isInstance).map(type::cast);
  }
}
