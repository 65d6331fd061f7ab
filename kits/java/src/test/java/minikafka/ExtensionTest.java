package minikafka;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Set;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

class ExtensionTest {
  @MiniKafka(brokers = 1)
  static class Failing {
    @Test void asserts(Cluster kafka) {
      kafka.when(Api.PRODUCE).client("a\u009b").hold().always();
      kafka.expect(Subject.node(1).state("killed")).now();
    }

    @Test @Timeout(value = 1, unit = TimeUnit.MILLISECONDS) void timesOut(Cluster kafka) throws InterruptedException {
      new Semaphore(0).acquire();
    }
  }

  @Test void aFailedTestPrintsTheReportAndLeavesNoProcess() {
    Set<ProcessHandle> before = ProcessHandle.current().children().collect(Collectors.toSet());
    Support.Run run = new Support.Run(false, Failing.class);
    run.assertFailed("killed", "timed out");
    assertFalse(run.failures.toString().contains("never fired"));
    for (String part : List.of("Failing.asserts", "\"client\":\"a\\u009b\"", "Node 1 is running", "Requests", "Log:")) Support.assertHas(part, run.printed);
    assertTrue(ProcessHandle.current().children().allMatch(before::contains));
  }

  @MiniKafka(brokers = 1)
  static class Idle {
    @Test void rule(Cluster kafka) { kafka.when(Api.PRODUCE).close().always(); }
    @Test void ruleWithoutTimes(Cluster kafka) { kafka.when(Api.PRODUCE).close(); }
    @Test void expectation(Cluster kafka) { kafka.expect(Subject.topic("orders").records(1)); }
    @Test void topic(Cluster kafka) { kafka.topic("orders").partitions(2); }

    @Test void aborted(Cluster kafka) {
      kafka.when(Api.PRODUCE).close().always();
      Assumptions.assumeTrue(false);
    }
  }

  @Test void whatHadNoEffectFailsItsTest() {
    Support.Run run = new Support.Run(false, Idle.class);
    run.assertFailed("never fired", "never activated", "never checked", "never created");
    Support.assertHas("Idle.rule(", run.printed);
    assertFalse(run.printed.contains("aborted"));
  }

  @MiniKafka
  static class Parallel {
    static final CyclicBarrier BOTH = new CyclicBarrier(2);

    @BeforeEach void seed(Cluster kafka) {
      kafka.topic("orders").create();
      kafka.produce("orders", "7");
    }

    @RepeatedTest(2) void seesOnlyItsRecord(Cluster kafka) throws Exception {
      if (Program.setting("url").isEmpty()) BOTH.await(120, TimeUnit.SECONDS);
      assertEquals(1, kafka.records("orders").size());
    }
  }

  @Test void parallelTestsHaveAClusterEach() { new Support.Run(true, Parallel.class).assertPassed(2); }

  /** The constructor makes the tests share one cluster. */
  @MiniKafka(brokers = 1, apply = "../stacks/shop.yaml")
  static class Applied {
    private final Cluster kafka;

    Applied(Cluster kafka) { this.kafka = kafka; }

    @RepeatedTest(2) void seesOnlyTheSeed() {
      assertEquals(List.of("tea"), Support.values(kafka, "orders"));
      kafka.produce("orders", "left over");
    }
  }

  @Test void eachTestOfASharedClusterStartsWithTheAppliedFile() { new Support.Run(false, Applied.class).assertPassed(2); }

  @Test void withAUrlTestsTakeTurnsAndOptionsAreRefused() {
    try (Cluster shared = Cluster.builder().brokers(1).start()) {
      Support.withProperty("minikafka.url", shared.url(), () -> new Support.Run(true, Parallel.class)).assertPassed(2);
      assertEquals(1, shared.records("orders").size());
      Support.withProperty("minikafka.url", shared.url(), () -> new Support.Run(false, Failing.class)).assertFailed("no effect", "no effect");
    }
  }

  @Test @MiniKafka(securityProtocol = SecurityProtocol.SASL_SSL)
  void aRealClientGetsInAndNoSecretIsShown(Cluster kafka) {
    assertEquals("7", Support.roundTrip(kafka, "7"));
    String shown = kafka.report() + kafka + kafka.client() + kafka.admin();
    assertFalse(shown.contains(kafka.client().password()) || shown.contains(kafka.admin().password()));
  }
}
