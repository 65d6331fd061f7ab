import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Copies records from one topic to another with Flink's exactly-once sink. Goes on at the last checkpoint. */
public class FlinkCopier {
    public static void main(String[] words) throws Exception {
        String from = words[0], to = words[1], id = words[2], bootstrap = words[3];
        Path checkpoints = Path.of(System.getenv("APPLICATION_STATE"), id);
        Files.createDirectories(checkpoints);
        Configuration flink = new Configuration();
        flink.setString("execution.checkpointing.interval", "500 ms");
        flink.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        flink.setString("execution.checkpointing.dir", checkpoints.toUri().toString());
        flink.setString("execution.checkpointing.tolerable-failed-checkpoints", "1000");
        flink.setString("restart-strategy.type", "fixed-delay");
        flink.setString("restart-strategy.fixed-delay.attempts", "1000");
        flink.setString("restart-strategy.fixed-delay.delay", "200 ms");
        newest(checkpoints).ifPresent(path -> flink.setString("execution.state-recovery.path", path.toUri().toString()));
        StreamExecutionEnvironment job = StreamExecutionEnvironment.createLocalEnvironment(1, flink);
        KafkaSource<String> source = KafkaSource.<String>builder()
            .setBootstrapServers(bootstrap).setTopics(from).setGroupId(id)
            .setStartingOffsets(OffsetsInitializer.earliest())
            .setProperty("isolation.level", "read_committed")
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        KafkaSink<String> sink = KafkaSink.<String>builder()
            .setBootstrapServers(bootstrap)
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix(id)
            // A transaction outlives the time until the next start, which commits it.
            .setProperty("transaction.timeout.ms", "60000")
            .setRecordSerializer(KafkaRecordSerializationSchema.builder()
                .setTopic(to).setValueSerializationSchema(new SimpleStringSchema()).build())
            .build();
        job.fromSource(source, WatermarkStrategy.noWatermarks(), "source").uid("source").sinkTo(sink).uid("sink");
        job.execute(id);
    }

    /** The last complete checkpoint. */
    private static Optional<Path> newest(Path checkpoints) throws IOException {
        try (Stream<Path> files = Files.walk(checkpoints)) {
            return files.filter(file -> file.endsWith("_metadata"))
                .max(Comparator.comparingLong(file -> file.toFile().lastModified())).map(Path::getParent);
        }
    }
}
