import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** An application that outlives its tests, like python/resident.py. */
public final class Resident {
    public static void main(String[] words) throws Exception {
        Map<String, Object> settings = new HashMap<>(Map.of(
                "bootstrap.servers", words[0], "group.id", "billing", "auto.offset.reset", "earliest", "enable.auto.commit", "false"));
        for (int at = 1; at < words.length; at++) {
            settings.put(words[at].split("=")[0], words[at].split("=")[1]);
        }
        new Thread(() -> consume(settings)).start();
        Map<String, Object> own = Map.of("bootstrap.servers", words[0], "linger.ms", "0");
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        try (var producer = new KafkaProducer<>(own, new StringSerializer(), new StringSerializer())) {
            for (String line; (line = input.readLine()) != null; ) {
                producer.send(new ProducerRecord<>("orders", line, line)).get();
                System.out.println("sent " + line);
            }
        } catch (Exception error) {
            System.out.println("failed " + error);
        }
        System.exit(0);
    }

    private static void consume(Map<String, Object> settings) {
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (true) {
                var records = consumer.poll(Duration.ofSeconds(1));
                if (!records.isEmpty()) {
                    consumer.commitSync();
                }
                records.forEach(record -> System.out.println("got " + record.value()));
            }
        } catch (RuntimeException error) {
            System.out.println("failed " + error);
        }
    }
}
