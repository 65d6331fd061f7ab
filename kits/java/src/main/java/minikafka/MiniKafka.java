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
 * <p>If a {@code @BeforeAll} method or the constructor takes the cluster, the class has one cluster, and its tests run one at a time.
 * Each starts with the data that {@code @BeforeAll} wrote. With spring-kafka-test, an {@code EmbeddedKafkaBroker} can be injected
 * wherever a {@code Cluster} can.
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
  /** When the cluster is reset. */
  Reset reset() default Reset.EACH_TEST;
  /** Topics to create before the application and the tests start. With Spring, these and {@link #properties} can contain placeholders. */
  String[] topics() default {};
  /**
   * The partition count of {@link #topics} and of automatically created topics. The default, 0, means {@code num.partitions} if that is
   * set. Otherwise it means two if topics are listed, as with {@code @EmbeddedKafka}, and one if not.
   */
  int partitions() default 0;
  /** System properties and Spring properties to set to the bootstrap servers, for an application that has its own name for them. */
  String[] bootstrapServersProperty() default {};
  /** What Testcontainers provides: one broker on {@code localhost}, and one partition of {@code __consumer_offsets}. Other options override these. */
  boolean singleNode() default false;
  /** The first broker's port; the others use the following ports. The default, 0, chooses free ports. Tests with the same port take turns. */
  int port() default 0;
  /** The host that the brokers listen on and advertise. The default is 127.0.0.1. */
  String host() default "";
  /** The first broker's id; the others have the following ids. */
  int firstBrokerId() default 1;
  /** The number of brokers. The default, 0, means three or the snapshot's broker count. */
  int brokers() default 0;
  /** How many brokers are also controllers: 1 (the default), or 3 to tolerate the loss of any one node. */
  int controllers() default 1;
  /** The racks to assign to the brokers, round-robin. */
  String[] racks() default {};
  /** The one-way delay between any two of the {@link #racks}, in milliseconds. The maximum is 500. */
  int rackDelayMs() default 0;
  /** Runs the cluster in ZooKeeper mode, with a built-in ZooKeeper server. */
  boolean zookeeper() default false;
  /** Broker properties as in {@code server.properties}, such as "num.partitions=3". */
  String[] properties() default {};
  SecurityProtocol securityProtocol() default SecurityProtocol.PLAINTEXT;
  /** Makes the generated users log in with "PLAIN", "SCRAM-SHA-256" or "SCRAM-SHA-512". The protocol defaults to SASL_SSL then. */
  String saslMechanism() default "";
  /** Advertises only the API versions of an older Apache Kafka release, such as "2.8". */
  String apis() default "";
  /** Loads the initial data from a file written by {@link Cluster#saveSnapshot}. */
  String from() default "";
  /** Applies a YAML file with topics, schemas and records before the cluster is ready. A reset returns to that state. */
  String apply() default "";
}
