import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Two transactions with two records each, which end in different ways. The second one waits in its middle for a line of input.
 * The client soon repeats a request that has no answer.
 */
public class LateEnd {
    public static void main(String[] words) throws Exception {
        String topic = words[0], bootstrap = words[2];
        boolean commitsFirst = words[1].equals("commit");
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "transactional.id", topic, "request.timeout.ms", 2000,
            "key.serializer", StringSerializer.class, "value.serializer", StringSerializer.class);
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(config)) {
            producer.initTransactions();
            for (String name : new String[] {"first", "second"}) {
                producer.beginTransaction();
                producer.send(new ProducerRecord<>(topic, name + " 1")).get();
                if (name.equals("second")) {
                    System.out.println("in the middle");
                    new BufferedReader(new InputStreamReader(System.in)).readLine();
                }
                producer.send(new ProducerRecord<>(topic, name + " 2")).get();
                if (name.equals("first") == commitsFirst) producer.commitTransaction();
                else producer.abortTransaction();
            }
        }
    }
}
