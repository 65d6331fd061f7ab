package minikafka;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Gives each test its own {@link Cluster}, injected as a parameter of the test and of its {@code @BeforeEach} and {@code @AfterEach}
 * methods. A failed test prints {@link Cluster#report()}, and a rule that never fired fails the test.
 *
 * <p>On a Spring test class, the cluster belongs to the application context. The kit sets {@code spring.kafka.bootstrap-servers} and the
 * security properties, and registers the cluster as a bean. Before each test, it restores the data as of application startup and waits
 * until the listeners are consuming. Tests that share a context run one at a time.
 *
 * <p>If the {@code MINIKAFKA_URL} environment variable is set, tests run one at a time on that cluster, which is reset before each test.
 * Cluster options are then rejected.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.TYPE, ElementType.METHOD})
@ExtendWith(MiniKafkaExtension.class)
public @interface MiniKafka {
  /** The number of brokers. The default, 0, means three or the snapshot's broker count. */
  int brokers() default 0;
  /** How many brokers are also controllers: 1 (the default), or 3 to tolerate the loss of any one node. */
  int controllers() default 1;
  /** The racks to assign to the brokers, round-robin. */
  String[] racks() default {};
  /** Runs the cluster in ZooKeeper mode, with a built-in ZooKeeper server. */
  boolean zookeeper() default false;
  /** Broker properties as in {@code server.properties}, such as "num.partitions=3". */
  String[] properties() default {};
  SecurityProtocol securityProtocol() default SecurityProtocol.PLAINTEXT;
  /** Advertises only the API versions of an older Apache Kafka release, such as "2.8". */
  String apis() default "";
  /** Loads the initial data from a file written by {@link Cluster#saveSnapshot}. */
  String from() default "";
}
