package minikafka;

import java.lang.reflect.Method;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.condition.EmbeddedKafkaCondition;
import org.springframework.util.ReflectionUtils;

/**
 * Presents a cluster as spring-kafka-test's {@code EmbeddedKafkaBroker}. {@link MiniKafka} provides one as a bean and as a parameter.
 *
 * <p>That type is a class up to spring-kafka 3.0, and an interface since 3.1. To work with both, the broker is a proxy. Methods that
 * configure a broker before it starts, or expose Apache Kafka's server objects, throw {@link UnsupportedOperationException}.
 */
public final class MiniKafkaBroker {
  private static final String BEAN = "embeddedKafka";

  private MiniKafkaBroker() {}

  /** Creates the topics on a cluster that you manage yourself. The broker's {@code destroy()} does not stop that cluster. */
  public static EmbeddedKafkaBroker of(Cluster cluster, int partitions, String... topics) {
    EmbeddedMethods methods = new EmbeddedMethods(cluster, partitions, ConcurrentHashMap.newKeySet());
    methods.addTopics(topics);
    Fixture.setEmbeddedBrokers(cluster);
    return proxy(() -> methods);
  }

  static Object of(Supplier<Fixture> supplier) {
    return proxy(() -> {
      Fixture fixture = supplier.get();
      return new EmbeddedMethods(fixture.cluster, fixture.options.partitions, fixture.embeddedTopics);
    });
  }

  /** Leaves an application's own broker alone. The bean is lazy, because the old class loads Apache Kafka's server. */
  static void register(ConfigurableListableBeanFactory beans, Fixture fixture) {
    if (beans.containsBean(BEAN) || beans.getBeanNamesForType(EmbeddedKafkaBroker.class, true, false).length > 0) return;
    RootBeanDefinition definition = new RootBeanDefinition(EmbeddedKafkaBroker.class);
    definition.setInstanceSupplier(() -> of(() -> fixture));
    definition.setLazyInit(true);
    ((BeanDefinitionRegistry) beans).registerBeanDefinition(BEAN, definition);
  }

  /** Sets the result of EmbeddedKafkaCondition.getBroker(), and returns an action that restores it. */
  static Runnable setForThread(Supplier<Fixture> fixture) {
    try {
      ThreadLocal<Object> brokers = SpringInternals.embeddedBrokers(EmbeddedKafkaCondition.class);
      Object previous = brokers.get();
      brokers.set(of(fixture));
      return () -> brokers.set(previous);
    } catch (LinkageError | RuntimeException e) {
      // Most tests do not call that method, and must not fail because spring-kafka-test is incomplete.
      System.err.println("minikafka: EmbeddedKafkaCondition.getBroker() is unavailable: " + e);
      return () -> {};
    }
  }

  private static EmbeddedKafkaBroker proxy(Supplier<EmbeddedMethods> methods) {
    ProxyFactory factory = new ProxyFactory();
    if (EmbeddedKafkaBroker.class.isInterface()) factory.addInterface(EmbeddedKafkaBroker.class);
    else factory.setTargetClass(EmbeddedKafkaBroker.class);
    factory.addAdvice((MethodInterceptor) call -> {
      String name = call.getMethod().getName();
      // The kit starts and stops the cluster.
      if (name.equals("afterPropertiesSet") || name.equals("destroy")) return null;
      if (name.equals("toString")) return "MiniKafkaBroker";
      Method method = ReflectionUtils.findMethod(EmbeddedMethods.class, name, call.getMethod().getParameterTypes());
      if (method == null) {
        throw new UnsupportedOperationException("minikafka does not support EmbeddedKafkaBroker." + name
            + "(). Configure the cluster with @MiniKafka, and control its brokers with Cluster.node()");
      }
      Object result = AopUtils.invokeJoinpointUsingReflection(methods.get(), method, call.getArguments());
      return call.getMethod().getReturnType() == EmbeddedKafkaBroker.class ? ((ProxyMethodInvocation) call).getProxy() : result;
    });
    return (EmbeddedKafkaBroker) factory.getProxy(EmbeddedKafkaBroker.class.getClassLoader());
  }
}
