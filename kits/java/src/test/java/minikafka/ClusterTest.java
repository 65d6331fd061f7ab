package minikafka;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.SocketAddress;
import java.net.URI;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

@MiniKafka(brokers = 1)
class ClusterTest {
  @Test void aSavedSnapshotStartsAnotherCluster(Cluster kafka, @TempDir Path folder) throws IOException {
    kafka.topic("orders").create();
    kafka.produce("orders", "\"\\\n\u0001\ud83d\ude00");
    kafka.snapshot("warm");
    kafka.saveSnapshot("warm", folder.resolve("warm.tar"));
    try (Cluster copy = Cluster.builder().from(folder.resolve("warm.tar")).apis("3.9").start()) {
      assertEquals("\"\\\n\u0001\ud83d\ude00", copy.records("orders").get(0).valueText());
      assertEquals(1, copy.produce("orders", copy.records("orders")).get(0).offset());
    }
  }

  @Test void recordsAreOnlyCommittedOnes(Cluster kafka) {
    kafka.topic("orders").partitions(1).create();
    Map<String, Object> settings = kafka.client().properties();
    settings.put("transactional.id", "tx");
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      producer.initTransactions();
      for (String fate : List.of("committed", "aborted", "open")) {
        producer.beginTransaction();
        producer.send(new ProducerRecord<>("orders", fate));
        producer.flush();
        if (fate.equals("committed")) producer.commitTransaction();
        if (fate.equals("aborted")) producer.abortTransaction();
      }
      assertEquals(List.of("committed"), kafka.records("orders").stream().map(KafkaRecord::valueText).collect(Collectors.toList()));
    }
  }

  @Test @MiniKafka(brokers = 2, racks = {"a", "b"}, rackDelayMs = 5)
  void theRackDelayIsReadBackExactly(Cluster kafka) {
    assertEquals(Duration.ofMillis(5), kafka.racks().links().get(0).delay());
    kafka.call("PUT", "racks/a/links/b", Map.of("delay", "1500us"));
    assertEquals(Duration.ofNanos(1_500_000), kafka.racks().links().get(0).delay());
  }

  @Test @MiniKafka(brokers = 2, properties = "message.max.bytes=3000000")
  void recordsThatCannotAllBeReadAreAnError(Cluster kafka) {
    kafka.topic("large").partitions(1).create();
    kafka.produce("large", "x".repeat(1_100_000));
    Support.assertHas("too large", assertThrows(MiniKafkaException.class, () -> kafka.records("large")).getMessage());
    kafka.topic("orders").partitions(2).replicas(1).create();
    kafka.node(2).kill();
    Support.assertHas("unavailable", assertThrows(MiniKafkaException.class, () -> kafka.records("orders")).getMessage());
  }

  @Test void anAttachedHandleDeletesOnlyItsOwnRules(Cluster kafka) {
    Rule kept = kafka.when(Api.FETCH).optional().hold().always();
    try (Cluster attached = Cluster.attach(kafka.url() + "/")) {
      for (Api api : Api.values()) attached.when(api).optional().close().always();
    }
    assertEquals(List.of(kept.id()), kafka.call("GET", "rules", null).get("rules").items(rule -> rule.get("id").text()));
  }

  @Test @MiniKafka(brokers = 2)
  void anAttachedHandleReachesTheRegistryThroughItsUrl(Cluster kafka) {
    try (Cluster attached = Cluster.attach(kafka.url())) {
      assertEquals(kafka.url() + "/schema-registry", attached.schemaRegistryUrl());
      assertNotEquals(kafka.schemaRegistryUrl(), attached.schemaRegistryUrl());
    }
  }

  @Test void noProxyIsUsed(Cluster kafka) {
    ProxySelector before = ProxySelector.getDefault();
    ProxySelector.setDefault(new ProxySelector() {
      @Override public List<Proxy> select(URI uri) { throw new AssertionError("a proxy was looked up for " + uri); }
      @Override public void connectFailed(URI uri, SocketAddress address, IOException e) { throw new AssertionError(e); }
    });
    try {
      assertEquals("kraft", kafka.mode());
    } finally {
      ProxySelector.setDefault(before);
    }
  }

  @ParameterizedTest @ValueSource(strings = {"", "{", "[1 2]", "{\"a\" 1}", "{1:2}", "\"\\x\"", "1 1", "<html>"})
  void whatIsNoJsonIsRefused(String text) { assertThrows(IllegalArgumentException.class, () -> Json.parse(text)); }
}
