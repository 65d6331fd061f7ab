package minikafka;

import java.util.Map;

/** The exclusive use of a cluster by one test or setup method. */
final class Lease {
  final Fixture fixture;
  private String exploredTest;

  Lease(Fixture fixture) { this.fixture = fixture; }

  /** Under {@code minikafka explore}, reports that a test begins. Its name must be the same in every run. */
  Lease forTest(String name) {
    if (Exploration.DIRECTORY == null) return this;
    exploredTest = name;
    tellExplore(Map.of("name", name, "kit", "java"));
    return this;
  }

  private void tellExplore(Map<String, Object> change) {
    try {
      fixture.cluster.call("PUT", "test", change);
    } catch (MiniKafkaException e) {
      System.err.println(e.getMessage());
    }
  }

  /** Ends the lease after {@link #check}. */
  void end(String test, Throwable failure) { end(test, failure, ""); }

  /** The advice follows the failure report. */
  void end(String test, Throwable failure, String advice) {
    try {
      if (exploredTest != null) {
        // A test that an assumption has aborted has not shown that it survives its fault.
        boolean hasPassed = failure == null;
        tellExplore(Map.of("name", exploredTest, "passed", hasPassed, "message", hasPassed ? "" : String.format("%.4000s", failure)));
      }
      check(fixture.cluster, test, failure, advice);
    } finally {
      fixture.endLease();
    }
  }

  /** Checks the rules of a test that has passed, for which {@code failure} is null, and prints the report of one that has failed. */
  static void check(Cluster cluster, String test, Throwable failure, String advice) {
    boolean hasFailed = true;
    try {
      if (failure == null) cluster.ledger().check();
      hasFailed = failure != null && !isAssumption(failure.getClass());
    } finally {
      if (hasFailed) System.err.println(test + " has failed, with " + cluster.report() + advice);
    }
  }

  /** Compares names, because either version of JUnit may be missing. Before 4.12, JUnit has its exception in another package. */
  private static boolean isAssumption(Class<?> type) {
    return type != null && (type.getName().matches("org\\.opentest4j\\.TestAbortedException|org\\.junit\\..*AssumptionViolatedException")
        || isAssumption(type.getSuperclass()));
  }
}
