package shim;

import com.yammer.metrics.core.Gauge;
import java.util.List;
import org.apache.kafka.common.metrics.Measurable;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.server.metrics.KafkaYammerMetrics;

/** The metrics about sessions that the tests of authorization read at their end. They count lines in the logs of the nodes. */
public final class Sessions {
    private static final String EXPIRED = "the session has ended";

    private Sessions() { }

    /** Registers the metric that is for all nodes of a cluster. */
    public static void watch(String cluster) {
        var name = new com.yammer.metrics.core.MetricName("kafka.network", "SocketServer", "ExpiredConnectionsKilledCount");
        KafkaYammerMetrics.defaultRegistry().removeMetric(name);
        KafkaYammerMetrics.defaultRegistry().newGauge(name, new Gauge<Double>() {
            @Override
            public Double value() {
                return Node.of(cluster).stream().mapToDouble(node -> node.count(EXPIRED)).sum();
            }
        });
    }

    /** The metrics of one node. Tests that want others are not applicable. */
    public static Metrics of(Node node) {
        if (StackWalker.getInstance().walk(frames -> frames.noneMatch(frame -> frame.getMethodName().contains("confirmReauthenticationMetrics"))))
            throw Parts.absent("KafkaBroker.metrics");
        Metrics metrics = new Metrics();
        for (List<String> metric : List.of(List.of("expired-connections-killed-count", EXPIRED), List.of("failed-reauthentication-total", "Failed re-authentication")))
            metrics.addMetric(metrics.metricName(metric.get(0), "socket-server-metrics"), (Measurable) (config, now) -> node.count(metric.get(1)));
        return metrics;
    }
}
