package minikafka;

import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Stream;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.context.ConfigurableApplicationContext;

/** Finds the objects of an application without creating lazy or prototype beans. */
final class SpringBeans {
  private final List<ConfigurableApplicationContext> contexts = new CopyOnWriteArrayList<>();

  void add(ConfigurableApplicationContext context) { contexts.add(context); }

  <T> Stream<T> ofType(Class<T> type) {
    return contexts.stream().filter(ConfigurableApplicationContext::isActive).map(ConfigurableApplicationContext::getBeanFactory)
        .flatMap(beans -> Arrays.stream(beans.getSingletonNames()).map(beans::getSingleton)).map(SpringBeans::withoutProxy).filter(type::isInstance).map(type::cast);
  }

  /** Compares names, because some versions of spring-kafka lack the class. */
  static boolean isA(Object bean, String className) {
    return Stream.<Class<?>>iterate(bean.getClass(), Objects::nonNull, Class::getSuperclass).anyMatch(type -> type.getName().equals(className));
  }

  static Object withoutProxy(Object bean) {
    Object target = AopProxyUtils.getSingletonTarget(bean);
    return target == null ? bean : withoutProxy(target);
  }
}
