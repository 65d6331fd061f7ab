package minikafka;

import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;

/** The options of {@link MiniKafka} or {@link MiniKafkaRule}, with placeholders resolved. */
final class Options {
  final ClusterBuilder builder;
  /** Broker properties that the user did not ask for. The builder overrides them, and a running cluster can do without them. */
  final Map<String, String> defaults = new HashMap<>();
  final List<String> topics;
  final int partitions;
  final List<String> bootstrapProperties;
  final Reset reset;

  Options(ClusterBuilder builder) {
    this.builder = builder;
    topics = List.of();
    partitions = 1;
    bootstrapProperties = List.of();
    reset = Reset.EACH_TEST;
  }

  Options(MiniKafka given, UnaryOperator<String> resolve) {
    builder = builder(given);
    if (given.partitions() != 0) builder.property("num.partitions", given.partitions());
    for (String line : given.properties()) {
      String[] parts = resolve.apply(line).split("=", 2);
      if (parts.length < 2) throw new MiniKafkaException("A @MiniKafka property must have the form key=value, not " + line);
      builder.property(parts[0].strip(), parts[1].strip());
    }
    topics = Arrays.stream(given.topics()).map(resolve).collect(Collectors.toList());
    if (!topics.isEmpty()) defaults.put("num.partitions", "2");
    String count = builder.properties(defaults).getOrDefault("num.partitions", "1");
    if (!count.matches("\\+?\\d{1,9}")) throw new MiniKafkaException("partitions and num.partitions must be positive numbers, not " + count);
    partitions = given.partitions() != 0 ? given.partitions() : Integer.parseInt(count);
    bootstrapProperties = List.of(given.bootstrapServersProperty());
    reset = given.reset();
  }

  private static ClusterBuilder builder(MiniKafka given) {
    ClusterBuilder builder = Cluster.builder().port(given.port());
    if (given.singleNode()) builder.singleNode();
    if (given.brokers() != 0) builder.brokers(given.brokers());
    if (given.controllers() != 1) builder.controllers(given.controllers());
    if (given.firstBrokerId() != 1) builder.firstBrokerId(given.firstBrokerId());
    if (!given.host().isEmpty()) builder.host(given.host());
    if (given.racks().length > 0) builder.racks(given.racks());
    if (given.rackDelayMs() != 0) builder.rackDelay(Duration.ofMillis(given.rackDelayMs()));
    if (given.zookeeper()) builder.zookeeper();
    if (given.securityProtocol() != SecurityProtocol.PLAINTEXT) builder.securityProtocol(given.securityProtocol());
    if (!given.saslMechanism().isEmpty()) builder.saslMechanism(given.saslMechanism());
    if (!given.apis().isEmpty()) builder.apis(given.apis());
    if (!given.from().isEmpty()) builder.from(Path.of(given.from()));
    if (!given.apply().isEmpty()) builder.apply(Path.of(given.apply()));
    return builder;
  }
}
