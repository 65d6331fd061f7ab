package minikafka;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Locale;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** For {@code tasks.sh measure}. The kit's share is the time of the suite without the bodies of its tests, so it includes JUnit's. */
class Measurement {
  private static final int COUNT = Integer.parseInt(System.getenv().getOrDefault("KIT_TESTS", "200"));
  private static long bodyNanos;

  static class Suite {
    static IntStream numbers() { return IntStream.range(0, COUNT); }

    @MiniKafka @ParameterizedTest @MethodSource("numbers")
    void writesAndReads(int number, Cluster kafka) {
      long began = System.nanoTime();
      assertEquals("order " + number, Support.roundTrip(kafka, "order " + number));
      bodyNanos += System.nanoTime() - began;
    }
  }

  @Test void measure() {
    long began = System.nanoTime();
    new Support.Run(false, Suite.class).assertPassed(COUNT);
    long nanos = System.nanoTime() - began;
    System.out.printf(Locale.ROOT, "java: %d tests in %.1f s; the kit adds %.1f ms to a test%n", COUNT, nanos / 1e9, (nanos - bodyNanos) / 1e6 / COUNT);
  }
}
