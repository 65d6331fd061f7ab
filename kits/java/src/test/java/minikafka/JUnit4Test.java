package minikafka;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;
import org.junit.BeforeClass;
import org.junit.ClassRule;
import org.junit.jupiter.api.Test;
import org.junit.runner.JUnitCore;
import org.junit.runner.Result;
import org.junit.runner.RunWith;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.junit4.SpringRunner;

/** Runs JUnit 4 classes that use {@link MiniKafkaRule}. */
class JUnit4Test {
  static void expectAndAdd(MiniKafkaRule rule, String... expected) {
    assertEquals(rule.cluster().bootstrap(), rule.getBootstrapServers());
    rule.cluster().topic("orders").create();
    assertEquals(List.of(expected), Support.values(rule.cluster(), "orders"));
    rule.cluster().produce("orders", "7");
  }

  public static class EachTest {
    @org.junit.Rule public final MiniKafkaRule kafka = new MiniKafkaRule(Cluster.builder().singleNode());

    @org.junit.Test public void first() { expectAndAdd(kafka); }
    @org.junit.Test public void second() { expectAndAdd(kafka); }
    @org.junit.Test public void unfiredRule() { kafka.cluster().when(Api.PRODUCE).close().always(); }
  }

  public static class WholeClass {
    @ClassRule public static final MiniKafkaRule KAFKA = new MiniKafkaRule();

    @org.junit.Test public void adds() { expectAndAdd(KAFKA); }
    @org.junit.AfterClass public static void isKept() { expectAndAdd(KAFKA, "7"); }
  }

  public static class Seeded {
    @ClassRule @org.junit.Rule public static final MiniKafkaRule KAFKA = new MiniKafkaRule();

    @BeforeClass public static void seed() { expectAndAdd(KAFKA); }
    @org.junit.Test public void first() { expectAndAdd(KAFKA, "7"); }
    @org.junit.Test public void second() { expectAndAdd(KAFKA, "7"); }
  }

  @RunWith(SpringRunner.class) @ContextConfiguration(classes = ResetTest.Empty.class) @DirtiesContext
  @MiniKafka(topics = "orders")
  public static class WithSpring {
    @Autowired EmbeddedKafkaBroker broker;

    @org.junit.Test public void hasTheTopic() { assertEquals(Set.of("orders"), broker.getTopics()); }
  }

  @Test void theRuleIsolatesTestsAndChecksTheirRules() {
    Set<ProcessHandle> before = ProcessHandle.current().children().collect(Collectors.toSet());
    Result result = JUnitCore.runClasses(EachTest.class, WholeClass.class, Seeded.class, WithSpring.class);
    assertEquals(7, result.getRunCount());
    assertEquals(1, result.getFailureCount(), result.getFailures()::toString);
    Support.assertHas("never fired", result.getFailures().get(0).getMessage());
    assertTrue(ProcessHandle.current().children().allMatch(before::contains));
    assertThrows(MiniKafkaException.class, WholeClass.KAFKA::cluster);
  }
}
