package minikafka;

import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Stream;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.util.ReflectionUtils;

/** Finds the objects of an application without creating lazy or prototype beans. */
final class SpringBeans {
  private final List<ConfigurableApplicationContext> contexts = new CopyOnWriteArrayList<>();

  void add(ConfigurableApplicationContext context) { contexts.add(context); }

  <T> Stream<T> ofType(Class<T> type) {
    return contexts.stream().filter(ConfigurableApplicationContext::isActive).map(ConfigurableApplicationContext::getBeanFactory)
        .flatMap(beans -> Arrays.stream(beans.getSingletonNames()).map(beans::getSingleton)).map(SpringBeans::withoutProxy).filter(type::isInstance).map(type::cast);
  }

  /**
   * Reads a field, and is empty unless it exists and holds this type. spring-kafka has no getter for some parts, and a call to a getter
   * would count as an interaction with a test's mock or spy.
   */
  static <T> Optional<T> field(Object bean, String name, Class<T> type) {
    return Optional.ofNullable(ReflectionUtils.findField(bean.getClass(), name)).map(field -> {
      ReflectionUtils.makeAccessible(field);
      return withoutProxy(ReflectionUtils.getField(field, bean));
    }).filter(type::isInstance).map(type::cast);
  }

  private static Object withoutProxy(Object bean) {
    Object target = AopProxyUtils.getSingletonTarget(bean);
    return target == null ? bean : withoutProxy(target);
  }
}
