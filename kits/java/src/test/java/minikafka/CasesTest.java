package minikafka;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Runs the table that all kits share. */
class CasesTest {
  @TestFactory Stream<DynamicTest> cases() throws IOException {
    Json cases = Json.parse(Files.readString(Path.of(System.getProperty("cases"))));
    return cases.items().stream().map(one -> DynamicTest.dynamicTest(one.get("name").text(), () -> run(one)));
  }

  private static void run(Json test) throws IOException {
    ClusterBuilder builder = builder(test.get("options"));
    if (!test.get("startFails").isNull()) {
      Support.assertHas(test.get("startFails").text(), assertThrows(MiniKafkaException.class, builder::start).getMessage());
      return;
    }
    Cluster kafka = builder.start();
    try (Steps steps = new Steps(kafka)) {
      for (Json step : test.get("steps").items()) {
        Set<String> unread = new HashSet<>(step.fields(Json::value).keySet());
        check(steps, tracked(step, unread));
        assertEquals(Set.of(), unread, () -> "unknown fields in " + step);
      }
      if (test.get("endFails").isNull()) kafka.close();
      else Support.assertHas(test.get("endFails").text(), assertThrows(AssertionError.class, kafka::close).getMessage());
    } finally {
      kafka.end();
    }
  }

  /** A copy of the step that removes each field from {@code unread} when it is read. */
  private static Json tracked(Json step, Set<String> unread) {
    return new Json(new HashMap<String, Object>(step.fields(Json::value)) {
      private static final long serialVersionUID = 1;

      @Override public Object get(Object field) {
        unread.remove(field);
        return super.get(field);
      }
    });
  }

  private static ClusterBuilder builder(Json options) {
    ClusterBuilder builder = Cluster.builder();
    options.fields(value -> value).forEach((name, value) -> {
      switch (name) {
        case "brokers": builder.brokers(value.asInt()); break;
        case "controllers": builder.controllers(value.asInt()); break;
        case "firstBrokerId": builder.firstBrokerId(value.asInt()); break;
        case "host": builder.host(value.text()); break;
        case "port": builder.port(value.asInt()); break;
        case "singleNode": if (value.isTrue()) builder.singleNode(); break;
        case "apis": builder.apis(value.text()); break;
        case "snapshot": builder.from(Path.of(value.text())); break;
        case "apply": builder.apply(Path.of(System.getProperty("cases")).resolveSibling(value.text())); break;
        case "racks": builder.racks(value.items(Json::text).toArray(String[]::new)); break;
        case "rackDelayMs": builder.rackDelay(Duration.ofMillis(value.asLong())); break;
        case "properties": value.fields(Json::text).forEach(builder::property); break;
        case "saslMechanism": builder.saslMechanism(value.text()); break;
        case "securityProtocol": builder.securityProtocol(SecurityProtocol.valueOf(value.text())); break;
        case "zookeeper": if (value.isTrue()) builder.zookeeper(); break;
        default: throw new IllegalArgumentException("unknown option " + name);
      }
    });
    return builder;
  }

  private static void check(Steps steps, Json step) throws IOException {
    Json fails = step.get("fails");
    if (fails.get("unmet").isTrue()) {
      Support.assertHas(fails.get("says").text(), assertThrows(AssertionError.class, () -> steps.run(step)).getMessage());
    } else if (!fails.isNull()) {
      MiniKafkaException error = assertThrows(MiniKafkaException.class, () -> steps.run(step));
      assertEquals(fails.get("status").asInt(), error.status());
      Support.assertHas(fails.get("says").text(), error.getMessage());
      if (!fails.get("context").isNull()) assertTrue(isPart(fails.get("context"), error.context()), () -> step + " gave " + error.context());
    } else {
      Json result = Json.parse(Json.write(steps.run(step)));
      if (!step.get("gives").isNull()) assertTrue(isPart(step.get("gives"), result), () -> step + " gave " + result);
    }
  }

  private static boolean isPart(Json part, Json whole) {
    if (part.value() instanceof Map) {
      return whole.value() instanceof Map && part.fields(Json::value).keySet().stream().allMatch(key -> isPart(part.get(key), whole.get(key)));
    }
    if (!(part.value() instanceof List && whole.value() instanceof List)) return Objects.equals(part.value(), whole.value());
    List<Json> parts = part.items(), wholes = whole.items();
    return parts.size() == wholes.size() && IntStream.range(0, parts.size()).allMatch(i -> isPart(parts.get(i), wholes.get(i)));
  }
}
