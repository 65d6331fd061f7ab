import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.DynamicMessage;
import java.io.ByteArrayOutputStream;
import java.io.InputStream;
import java.io.PrintStream;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteBufferDeserializer;
import org.apache.kafka.common.utils.ByteUtils;

/**
 * Prints the values in partition 0 of a topic, as Avro's and Protobuf's own libraries read them.
 *
 * <p>Usage: {@code Deserialize BOOTSTRAP REGISTRY_URL TOPIC}
 */
public final class Deserialize {
    private Deserialize() {}

    public static void main(String[] args) throws Exception {
        var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        var partition = new TopicPartition(args[2], 0);
        Map<String, Object> config = Map.of("bootstrap.servers", args[0], "auto.offset.reset", "earliest");

        try (var consumer = new KafkaConsumer<>(config, new ByteBufferDeserializer(), new ByteBufferDeserializer())) {
            consumer.assign(List.of(partition));
            long end = consumer.endOffsets(List.of(partition)).get(partition);
            while (consumer.position(partition) < end) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    out.println(deserialize(args[1], record.value()));
                }
            }
        }
    }

    private static String deserialize(String registry, ByteBuffer value) throws Exception {
        if (value.get() != 0) {
            throw new IllegalArgumentException("Unknown magic byte");
        }
        var url = URI.create(registry + "/schemas/ids/" + value.getInt() + "?format=serialized").toURL();
        try (InputStream response = url.openStream()) {
            JsonNode found = new ObjectMapper().readTree(response);
            String schema = found.get("schema").asText();
            return found.path("schemaType").asText().equals("PROTOBUF") ? protobuf(schema, value) : avro(schema, value);
        }
    }

    /** Avro's JSON encoding names the branch of each union. */
    private static String avro(String text, ByteBuffer value) throws Exception {
        var schema = new Schema.Parser().parse(text);
        var decoder = DecoderFactory.get().binaryDecoder(remaining(value), null);
        Object datum = new GenericDatumReader<>(schema).read(null, decoder);

        var json = new ByteArrayOutputStream();
        var encoder = EncoderFactory.get().jsonEncoder(schema, json);
        new GenericDatumWriter<>(schema).write(datum, encoder);
        encoder.flush();
        return json.toString(StandardCharsets.UTF_8);
    }

    /** The value begins with the indexes of its message. None at all stands for the first message. */
    private static String protobuf(String serialized, ByteBuffer value) throws Exception {
        var proto = FileDescriptorProto.parseFrom(Base64.getDecoder().decode(serialized));
        var file = FileDescriptor.buildFrom(proto, new FileDescriptor[0]);

        int count = ByteUtils.readVarint(value);
        Descriptor message = file.getMessageTypes().get(count == 0 ? 0 : ByteUtils.readVarint(value));
        for (int depth = 1; depth < count; depth++) {
            message = message.getNestedTypes().get(ByteUtils.readVarint(value));
        }
        return message.getFullName() + " " + DynamicMessage.parseFrom(message, remaining(value)).toString().strip();
    }

    private static byte[] remaining(ByteBuffer value) {
        var bytes = new byte[value.remaining()];
        value.get(bytes);
        return bytes;
    }
}
