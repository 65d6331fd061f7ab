package minikafka;

import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeTestExecutionCallback;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;
import org.junit.platform.commons.support.AnnotationSupport;
import org.opentest4j.TestAbortedException;

/**
 * What {@link MiniKafka} does in JUnit. A test gets its cluster after all BeforeEachCallbacks, since that of Spring may replace the
 * context, and the order of annotations must not matter. No class of Spring is loaded unless the test has Spring's extension.
 */
final class MiniKafkaExtension implements ParameterResolver, InvocationInterceptor, BeforeTestExecutionCallback, AfterEachCallback {
  private static final ExtensionContext.Namespace NAMESPACE = ExtensionContext.Namespace.create(MiniKafkaExtension.class);

  @Override public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    return parameter.getParameter().getType() == Cluster.class
        && Stream.of(parameter.getParameter().getAnnotations(), parameter.getDeclaringExecutable().getAnnotations()).flatMap(Arrays::stream)
        .noneMatch(annotation -> annotation.annotationType().getSimpleName().equals("Autowired"));
  }

  @Override public Cluster resolveParameter(ParameterContext parameter, ExtensionContext context) {
    if (context.getTestMethod().isPresent()) return lease(context).cluster;
    throw new ExtensionConfigurationException("A Cluster belongs to one test. Make it a parameter of the test or of a @BeforeEach method");
  }

  @Override public void interceptBeforeEachMethod(Invocation<Void> invocation, ReflectiveInvocationContext<Method> method, ExtensionContext context)
      throws Throwable {
    beforeTestExecution(context);
    invocation.proceed();
  }

  /** An application uses its cluster even if the test does not ask for it. */
  @Override public void beforeTestExecution(ExtensionContext context) {
    if (hasSpring(context)) lease(context);
  }

  @Override public void afterEach(ExtensionContext context) {
    Lease lease = context.getStore(NAMESPACE).remove(Lease.class, Lease.class);
    if (lease == null) return;
    Throwable failure = context.getExecutionException().orElse(null);
    try {
      if (failure == null) lease.cluster.ledger().check();
    } catch (AssertionError | RuntimeException e) {
      failure = e;
      throw e;
    } finally {
      try {
        if (failure != null && !(failure instanceof TestAbortedException)) {
          System.err.println(context.getRequiredTestClass().getSimpleName() + "." + context.getDisplayName() + " has failed, with " + lease.cluster.report());
        }
      } finally {
        lease.end.run();
      }
    }
  }

  private static Lease lease(ExtensionContext context) {
    ExtensionContext.Store store = context.getStore(NAMESPACE);
    Lease lease = store.get(Lease.class, Lease.class);
    if (lease == null) {
      lease = hasSpring(context) ? SpringCluster.lease(context) : Lease.of(options(context), Map.of());
      store.put(Lease.class, lease);
    }
    return lease;
  }

  private static MiniKafka options(ExtensionContext context) {
    return AnnotationSupport.findAnnotation(context.getElement(), MiniKafka.class).orElseGet(() -> options(context.getParent().orElseThrow()));
  }

  private static boolean hasSpring(ExtensionContext context) {
    return AnnotationSupport.findRepeatableAnnotations(context.getElement(), ExtendWith.class).stream().flatMap(with -> Arrays.stream(with.value()))
        .anyMatch(extension -> extension.getName().equals("org.springframework.test.context.junit.jupiter.SpringExtension"))
        || context.getParent().filter(MiniKafkaExtension::hasSpring).isPresent();
  }
}
