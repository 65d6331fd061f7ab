package minikafka;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Gives each test a {@link Cluster} of its own, as a parameter of the test and of its {@code @BeforeEach} and {@code @AfterEach} methods.
 * A failed test prints {@link Cluster#report()}, and a rule that never fired fails its test.
 *
 * <p>On a Spring test class, the cluster belongs to the application context, which gets {@code spring.kafka.bootstrap-servers}, the
 * security properties, and the cluster as a bean. Each test begins with the data that the cluster had when the application had started,
 * and with listeners that read. Tests that share a context take turns.
 *
 * <p>With the variable {@code MINIKAFKA_URL}, tests take turns on that cluster, which is reset for each. Options are then refused.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.TYPE, ElementType.METHOD})
@ExtendWith(MiniKafkaExtension.class)
public @interface MiniKafka {
  /** The number of brokers. 0 stands for three, or for as many as the snapshot has. */
  int brokers() default 0;
  /** How many brokers are controllers too: one, or three to let any node die. */
  int controllers() default 1;
  /** Racks, which the brokers get in turn. */
  String[] racks() default {};
  /** Keeps the metadata in a built-in ZooKeeper. */
  boolean zookeeper() default false;
  /** Lines of {@code server.properties}, such as "num.partitions=3". */
  String[] properties() default {};
  SecurityProtocol securityProtocol() default SecurityProtocol.PLAINTEXT;
  /** Offers only the API versions of this release of Apache Kafka, such as "2.8". */
  String apis() default "";
  /** The path of a file that {@link Cluster#saveSnapshot} has written. */
  String from() default "";
}
