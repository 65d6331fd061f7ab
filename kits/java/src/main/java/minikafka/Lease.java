package minikafka;

import java.util.List;

/** The exclusive use of a cluster by one test or setup method. */
final class Lease {
  final Fixture fixture;

  Lease(Fixture fixture) { this.fixture = fixture; }

  /** Ends the lease after {@link #check}. */
  void end(String test, Throwable failure) {
    try {
      check(fixture.cluster, test, failure);
    } finally {
      fixture.endLease();
    }
  }

  /** Checks the rules of a test that has passed, for which {@code failure} is null, and prints the report of one that has failed. */
  static void check(Cluster cluster, String test, Throwable failure) {
    boolean hasFailed = true;
    try {
      if (failure == null) cluster.ledger().check();
      hasFailed = failure != null && !isAssumption(failure.getClass());
    } finally {
      if (hasFailed) System.err.println(test + " has failed, with " + cluster.report());
    }
  }

  /** Compares names, because either version of JUnit may be missing. */
  private static boolean isAssumption(Class<?> type) {
    return type != null && (List.of("org.opentest4j.TestAbortedException", "org.junit.internal.AssumptionViolatedException").contains(type.getName())
        || isAssumption(type.getSuperclass()));
  }
}
