import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertTrue;

import minikafka.Api;
import minikafka.Cluster;
import minikafka.MiniKafkaRule;
import org.junit.ClassRule;
import org.junit.Rule;
import org.junit.Test;
import org.junit.runner.JUnitCore;
import org.junit.runner.Result;

/** MiniKafkaRule with nothing but JUnit 4 on the class path. */
public class RuleTest {
  static void add(MiniKafkaRule rule, int expected) {
    rule.cluster().topic("orders").create();
    assertEquals(expected, rule.cluster().records("orders").size());
    rule.cluster().produce("orders", "7");
  }

  public static class EachTest {
    @Rule public final MiniKafkaRule kafka = new MiniKafkaRule(Cluster.builder().singleNode());

    @Test public void first() { add(kafka, 0); }
    @Test public void second() { add(kafka, 0); }
    @Test public void unfiredRule() { kafka.cluster().when(Api.PRODUCE).close().always(); }
  }

  public static class WholeClass {
    @ClassRule public static final MiniKafkaRule KAFKA = new MiniKafkaRule(Cluster.builder().singleNode());
    static int earlier;

    @Test public void first() { add(KAFKA, earlier++); }
    @Test public void second() { add(KAFKA, earlier++); }
  }

  /** Since 4.12, JUnit accepts a static @Rule. */
  public static class Seeded {
    @ClassRule @Rule public static final MiniKafkaRule KAFKA = new MiniKafkaRule(Cluster.builder().singleNode());

    @org.junit.BeforeClass public static void seed() { add(KAFKA, 0); }
    @Test public void first() { add(KAFKA, 1); }
    @Test public void second() { add(KAFKA, 1); }
  }

  static void assertPass(Class<?> tests) {
    Result result = JUnitCore.runClasses(tests);
    assertEquals("[]", result.getFailures().toString());
    assertEquals(2, result.getRunCount());
  }

  @Test public void aRuleIsolatesTestsAndChecksTheirRules() {
    Result result = JUnitCore.runClasses(EachTest.class);
    assertEquals(3, result.getRunCount());
    assertEquals(result.getFailures().toString(), 1, result.getFailureCount());
    assertTrue(result.getFailures().get(0).getMessage().contains("never fired"));
  }

  @Test public void aClassRuleKeepsTheData() { assertPass(WholeClass.class); }
  @Test public void bothAnnotationsKeepOnlyTheSeed() { assertPass(Seeded.class); }
}
