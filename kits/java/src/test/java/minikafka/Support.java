package minikafka;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;

/** What several tests need. */
final class Support {
  static final Duration PATIENCE = Duration.ofSeconds(120);

  private Support() {}

  static void assertHas(String part, String text) { assertTrue(text.contains(part), () -> "'" + part + "' is not in: " + text); }

  static List<String> values(Cluster kafka, String topic) {
    return kafka.records(topic).stream().map(KafkaRecord::valueText).sorted().collect(Collectors.toList());
  }

  static <T> T withProperty(String key, Object value, Supplier<T> work) {
    System.setProperty(key, value.toString());
    try {
      return work.get();
    } finally {
      System.clearProperty(key);
    }
  }

  /** Writes a record with a real producer, and returns what a real consumer in a group reads. */
  static String roundTrip(Cluster kafka, String value) {
    kafka.topic("orders").partitions(1).create();
    Map<String, Object> settings = kafka.client().properties();
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      producer.send(new ProducerRecord<>("orders", value));
    }
    settings.putAll(Map.of("group.id", "readers", "auto.offset.reset", "earliest", "fetch.max.wait.ms", "10"));
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of("orders"));
      return consumer.poll(PATIENCE).iterator().next().value();
    }
  }

  /** A run of JUnit within a test, on classes that are no tests of their own. */
  static final class Run {
    final List<String> failures;
    final long passed;
    final String printed;

    Run(boolean isParallel, Class<?>... classes) {
      var request = LauncherDiscoveryRequestBuilder.request()
          .selectors(Arrays.stream(classes).map(DiscoverySelectors::selectClass).collect(Collectors.toList()))
          .configurationParameters(Map.of("junit.jupiter.execution.parallel.enabled", String.valueOf(isParallel),
              "junit.jupiter.execution.parallel.mode.default", "concurrent", "junit.jupiter.execution.parallel.config.strategy", "fixed",
              "junit.jupiter.execution.parallel.config.fixed.parallelism", "4"));
      SummaryGeneratingListener listener = new SummaryGeneratingListener();
      ByteArrayOutputStream captured = new ByteArrayOutputStream();
      PrintStream before = System.err;
      System.setErr(new PrintStream(captured, true, UTF_8));
      try {
        LauncherFactory.create().execute(request.build(), listener);
      } finally {
        System.setErr(before);
      }
      failures = listener.getSummary().getFailures().stream().map(one -> one.getException().toString()).collect(Collectors.toList());
      passed = listener.getSummary().getTestsSucceededCount();
      printed = captured.toString(UTF_8);
    }

    void assertPassed(int count) {
      assertEquals(List.of(), failures, printed);
      assertEquals(count, passed);
    }

    void assertFailed(String... parts) {
      assertEquals(parts.length, failures.size(), failures::toString);
      for (String part : parts) assertHas(part, failures.toString());
    }
  }
}
