import java.nio.file.Path;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Produced;

/** Counts words with Kafka Streams and exactly_once_v2. Writes each new count to another topic. */
public class WordCount {
    public static void main(String[] words) throws Exception {
        String from = words[0], to = words[1], id = words[2], bootstrap = words[3];
        Properties p = new Properties();
        p.put("application.id", id);
        p.put("bootstrap.servers", bootstrap);
        p.put("processing.guarantee", "exactly_once_v2");
        p.put("commit.interval.ms", 100);
        p.put("state.dir", Path.of(System.getenv("APPLICATION_STATE"), id).toString());
        p.put("default.key.serde", Serdes.StringSerde.class);
        p.put("default.value.serde", Serdes.StringSerde.class);
        p.put("consumer.session.timeout.ms", 6000);
        p.put("consumer.auto.offset.reset", "earliest");
        p.put("producer.transaction.timeout.ms", 10000);
        // "streams": the coordinator assigns the tasks (KIP-1071).
        p.put("group.protocol", System.getenv().getOrDefault("WORD_COUNT_PROTOCOL", "classic"));
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(from)
            .mapValues(value -> value.split(" ")[0])
            .groupBy((key, word) -> word)
            .count()
            .toStream()
            .mapValues(String::valueOf)
            .to(to, Produced.with(Serdes.String(), Serdes.String()));
        KafkaStreams streams = new KafkaStreams(builder.build(), p);
        streams.setUncaughtExceptionHandler(e -> {
            e.printStackTrace();
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        streams.start();
        Thread.currentThread().join();
    }
}
