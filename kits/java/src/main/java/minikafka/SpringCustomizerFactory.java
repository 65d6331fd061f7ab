package minikafka;

import java.util.List;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;

/** Spring's test framework finds this by META-INF/spring.factories, and calls it before a context starts. */
final class SpringCustomizerFactory implements ContextCustomizerFactory {
  @Override public ContextCustomizer createContextCustomizer(Class<?> testClass, List<ContextConfigurationAttributes> attributes) {
    // Before Spring 5.3, a nested class does not inherit its configuration.
    MiniKafka options = SpringCluster.isPresent("org.springframework.test.context.TestContextAnnotationUtils")
        ? TestContextAnnotationUtils.findMergedAnnotation(testClass, MiniKafka.class) : AnnotatedElementUtils.findMergedAnnotation(testClass, MiniKafka.class);
    return options == null ? null : new Customizer(options);
  }

  /** It is a part of the key of Spring's cache, so test classes share a context and its cluster if their options are equal. */
  private static final class Customizer implements ContextCustomizer {
    private final MiniKafka options;

    Customizer(MiniKafka options) { this.options = options; }

    @Override public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
      // In a hierarchy of contexts, the first has the cluster for all.
      SpringCluster cluster = context.getParent() != null && context.getParent().containsBean(SpringCluster.BEAN)
          ? context.getParent().getBean(SpringCluster.class) : SpringCluster.startFor(context, options);
      cluster.configure(context);
    }

    @Override public boolean equals(Object other) { return other instanceof Customizer && ((Customizer) other).options.equals(options); }
    @Override public int hashCode() { return options.hashCode(); }
  }
}
