import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A member of a share group with what Kafka 4.2 has added: it gets three records at a time, and renews the locks of the first ones.
 * After each renewal, it prints "renewed" and waits for a byte of input. Then it prints each record that it accepts, up to the given number.
 */
public class ShareLimits {
    private static final int MOST = 3;

    public static void main(String[] words) throws Exception {
        String topic = words[0], group = words[1], bootstrap = words[2];
        int count = Integer.parseInt(words[3]);
        int renewals = Integer.parseInt(words[4]);
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "group.id", group, "max.poll.records", MOST,
            "share.acquire.mode", "record_limit", "share.acknowledgement.mode", "explicit",
            "key.deserializer", StringDeserializer.class, "value.deserializer", StringDeserializer.class);
        try (KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(config)) {
            consumer.subscribe(List.of(topic));
            List<ConsumerRecord<String, String>> records = poll(consumer);
            for (int renewal = 0; renewal < renewals; renewal++) {
                List<Long> before = offsets(records);
                finish(consumer, records, AcknowledgeType.RENEW);
                // The consumer returns them once more.
                records = poll(consumer);
                check(offsets(records).equals(before), "renewed " + before + ", and got " + offsets(records));
                System.out.println("renewed");
                check(System.in.read() >= 0, "the test has ended");
            }
            for (int finished = 0; ; records = poll(consumer)) {
                finish(consumer, records, AcknowledgeType.ACCEPT);
                records.forEach(record -> System.out.println(record.value()));
                finished += records.size();
                if (finished >= count) return;
            }
        } catch (Throwable e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private static List<ConsumerRecord<String, String>> poll(KafkaShareConsumer<String, String> consumer) {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        while (records.isEmpty()) consumer.poll(Duration.ofMillis(500)).forEach(records::add);
        check(records.size() <= MOST, records.size() + " records at once");
        for (ConsumerRecord<String, String> record : records) {
            check(record.deliveryCount().orElse((short) 0) == 1, "somebody else had " + record.offset());
        }
        return records;
    }

    private static void finish(KafkaShareConsumer<String, String> consumer, List<ConsumerRecord<String, String>> records,
        AcknowledgeType how) {
        records.forEach(record -> consumer.acknowledge(record, how));
        consumer.commitSync().forEach((partition, error) -> check(error.isEmpty(), how + " " + partition + ": " + error));
    }

    private static List<Long> offsets(List<ConsumerRecord<String, String>> records) {
        return records.stream().map(ConsumerRecord::offset).toList();
    }

    private static void check(boolean isRight, String message) {
        if (!isRight) throw new IllegalStateException(message);
    }
}
