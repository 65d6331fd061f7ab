package minikafka;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Produced;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.RepeatedTest;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.EnableKafkaStreams;
import org.springframework.test.annotation.DirtiesContext;

/** Each test finds the state that the class's seed has left in Kafka Streams. */
@MiniKafka(topics = {"orders", "counts"}, partitions = 1)
@SpringBootTest(classes = StreamsTest.Counter.class, properties = {"spring.kafka.streams.application-id=counter",
    "spring.kafka.streams.state-dir=target/${random.uuid}", "spring.kafka.streams.properties.commit.interval.ms=50"})
@DirtiesContext
class StreamsTest {
  @Configuration(proxyBeanMethods = false)
  @EnableAutoConfiguration
  @EnableKafkaStreams
  static class Counter {
    @Bean KStream<String, String> orders(StreamsBuilder builder) {
      KStream<String, String> orders = builder.stream("orders", Consumed.with(Serdes.String(), Serdes.String()));
      orders.groupByKey().count().toStream().mapValues(count -> count.toString()).to("counts", Produced.with(Serdes.String(), Serdes.String()));
      return orders;
    }
  }

  static void order(Cluster kafka, int total) {
    kafka.produce("orders", List.of(KafkaRecord.of("7").withKey("alice")));
    kafka.expect(Subject.topic("counts").records(total)).within(Support.PATIENCE);
  }

  @BeforeAll static void seed(Cluster kafka) { order(kafka, 1); }

  @RepeatedTest(2) void theCountContinuesFromTheSeed(Cluster kafka) {
    order(kafka, 2);
    assertEquals(List.of("1", "2"), Support.values(kafka, "counts"));
  }
}
