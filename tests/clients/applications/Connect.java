import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.apache.kafka.connect.cli.ConnectDistributed;

/** A worker of Kafka Connect with exactly-once sources. MirrorMaker's connector copies a topic to {@code origin.<topic>}. */
public class Connect {
    public static void main(String[] words) throws Exception {
        String from = words[0], id = words[2], bootstrap = words[3];
        int replicas = bootstrap.split(",").length, port;
        // A connection in TIME_WAIT keeps the system from giving the port to another test.
        try (ServerSocket free = new ServerSocket(0); Socket client = new Socket("127.0.0.1", free.getLocalPort())) {
            free.accept().close();
            port = client.getPort();
        }
        Path worker = Files.createTempFile(id, ".properties");
        worker.toFile().deleteOnExit();
        Files.write(worker, List.of(
            "bootstrap.servers=" + bootstrap,
            "group.id=" + id,
            "exactly.once.source.support=enabled",
            "listeners=http://127.0.0.1:" + port,
            "config.storage.topic=connect-configs", "config.storage.replication.factor=" + replicas,
            "offset.storage.topic=connect-offsets", "offset.storage.replication.factor=" + replicas,
            "offset.storage.partitions=3",
            "status.storage.topic=connect-status", "status.storage.replication.factor=" + replicas,
            "status.storage.partitions=1",
            "key.converter=org.apache.kafka.connect.converters.ByteArrayConverter",
            "value.converter=org.apache.kafka.connect.converters.ByteArrayConverter",
            "plugin.discovery=service_load",
            // The next worker takes over at once.
            "session.timeout.ms=6000", "heartbeat.interval.ms=1000", "scheduled.rebalance.max.delay.ms=0"));
        String connector = """
            {"connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector", "exactly.once.support": "required",
             "tasks.max": "2", "topics": "%s", "source.cluster.alias": "origin", "target.cluster.alias": "copy",
             "source.cluster.bootstrap.servers": "%s", "target.cluster.bootstrap.servers": "%s",
             "source.consumer.isolation.level": "read_committed", "producer.override.transaction.timeout.ms": "10000",
             "replication.factor": "%d", "offset-syncs.topic.replication.factor": "%d",
             "sync.topic.acls.enabled": "false", "sync.topic.configs.enabled": "false"}
            """.formatted(from, bootstrap, bootstrap, replicas, replicas);
        Thread creation = new Thread(() -> create(URI.create("http://127.0.0.1:" + port + "/connectors/copier/config"), connector));
        creation.setDaemon(true);
        creation.start();
        ConnectDistributed.main(new String[] {worker.toString()});
    }

    /** Creates the connector, or confirms it, as soon as the worker can do that. */
    private static void create(URI config, String connector) {
        HttpRequest request = HttpRequest.newBuilder(config).header("Content-Type", "application/json")
            .PUT(HttpRequest.BodyPublishers.ofString(connector)).build();
        HttpClient client = HttpClient.newHttpClient();
        while (true) {
            try {
                HttpResponse<String> response = client.send(request, HttpResponse.BodyHandlers.ofString());
                if (response.statusCode() < 300) return;
                System.err.println(response.body());
            } catch (java.io.IOException e) {
                // The worker does not listen yet.
            } catch (InterruptedException e) {
                return;
            }
            try {
                Thread.sleep(200);
            } catch (InterruptedException e) {
                return;
            }
        }
    }
}
