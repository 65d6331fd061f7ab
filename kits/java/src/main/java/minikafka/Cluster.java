package minikafka;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * A running cluster. When a call returns, its change is in force on every running broker. Any thread may call.
 * A test gets one from {@link MiniKafka}, or makes its own:
 *
 * <pre>{@code
 * try (Cluster kafka = Cluster.builder().racks("a", "b", "c").start()) {
 *   kafka.topic("orders").partitions(3).create();
 * }
 * }</pre>
 */
public final class Cluster implements AutoCloseable {
  private final String url;
  private final Json ready;
  private final DevProcess process;
  private final Http http;
  private final Ledger ledger = new Ledger();
  private boolean isClosed;

  Cluster(String url, Json ready, DevProcess process) {
    this.url = url;
    this.ready = ready;
    this.process = process;
    Stream<String> nodes = Arrays.stream(bootstrap().split(",")).map(address -> "http://" + address);
    http = new Http(Stream.concat(Stream.of(url), nodes).distinct().collect(Collectors.toList()));
  }

  public static ClusterBuilder builder() { return new ClusterBuilder(); }

  /** Attaches to a cluster that runs, such as {@code http://127.0.0.1:9092}. It resets nothing, and its end deletes only its own rules. */
  public static Cluster attach(String url) {
    if (!url.startsWith("http://")) throw new IllegalArgumentException("The URL of a cluster is like http://127.0.0.1:9092, not " + url);
    String base = url.replaceAll("/+$", "");
    Json cluster = new Http(List.of(base)).call("GET", "cluster", null);
    Program.checkVersion(base, cluster);
    return new Cluster(base, cluster, null);
  }

  /** The value for {@code bootstrap.servers}. */
  public String bootstrap() { return ready.get("bootstrap").text(); }
  /** For {@link #attach}, and for a browser. */
  public String url() { return url; }
  /** The settings for the application's clients. */
  public ClientSettings client() { return new ClientSettings(ready.get("client")); }
  /** The settings of a user who has all rights. */
  public ClientSettings admin() { return new ClientSettings(ready.get("admin")); }
  /** "kraft" or "zookeeper". */
  public String mode() { return get("cluster").get("mode").text(); }
  /** The node that is the active controller, if there is one. */
  public Optional<Node> controller() { return get("cluster").get("controller").optionalInt().stream().mapToObj(this::node).findAny(); }
  public List<Node> nodes() { return get("cluster").get("nodes").items(node -> node(node.get("id").asInt())); }
  public Node node(int id) { return new Node(this, id); }
  /** Names a topic, which need not exist yet: see {@link Topic#create()}. */
  public Topic topic(String name) { return new Topic(this, name, Map.of()); }
  public Group group(String id) { return new Group(this, id); }
  /** The node that leads a partition now. */
  public Node leader(String topic, int partition) { return topic(topic).partition(partition).leader(); }

  /** Writes a record without a key for each text. */
  public List<KafkaRecord> produce(String topic, String... values) {
    return produce(topic, Arrays.stream(values).map(KafkaRecord::of).collect(Collectors.toList()));
  }

  /** Writes records, together at most 4 MiB as JSON. Returns them with their partitions and offsets. */
  public List<KafkaRecord> produce(String topic, List<KafkaRecord> records) { return topic(topic).produce(records); }
  /** All committed records of a topic. Those of one partition are in their order. */
  public List<KafkaRecord> records(String topic) { return topic(topic).records(); }

  /** Begins a rule for the requests of an API: {@code when(PRODUCE).topic("orders").fail("NOT_ENOUGH_REPLICAS").times(2)}. */
  public When when(Api api) { return when(api.toString()); }
  /** Begins a rule for an API by Kafka's name, such as "DescribeAcls". */
  public When when(String api) { return new When(this, ledger, Map.of("api", api)); }
  /** Begins a rule for the requests of all APIs. */
  public When whenAny() { return new When(this, ledger, Map.of()); }
  /** Begins an assertion that all subjects hold together: {@code expect(topic("orders").records(1)).within(ofSeconds(5))}. */
  public Expectation expect(Subject... subjects) { return new Expectation(this, ledger, subjects); }
  /** The requests in the journal that match, the oldest first. */
  public List<Request> requests(RequestFilter filter) { return get("requests" + filter.query()).get("requests").items(Request::new); }
  /** What has happened in the cluster, the oldest first. */
  public List<String> events() { return get("events").get("events").items(event -> event.get("text").text()); }

  /** Fences a transactional producer, and aborts its open transaction. */
  public void fence(String transactionalId) { call("POST", "producers/fence", Map.of("transactionalId", transactionalId)); }
  /** Makes all that exists older. Returns the counts of what has gone, such as "segmentsDeleted" and "offsetsExpired". */
  public Map<String, Long> advance(Duration by) { return call("POST", "clock/advance", Map.of("by", by)).fields(Json::asLong); }
  /** While sessions are held, no member of a group times out, as at a breakpoint. */
  public void holdSessions(boolean held) { call("PUT", "clock", Map.of("sessions", held ? "held" : "running")); }
  public void zookeeperDown() { call("PUT", "zookeeper", Map.of("state", "down")); }
  public void zookeeperUp() { call("PUT", "zookeeper", Map.of("state", "up")); }

  /** Remembers the data as it is now, for {@link #reset(String)} and {@link #saveSnapshot}. */
  public void snapshot(String name) { call("POST", "snapshots", Map.of("name", name)); }

  /** Writes a snapshot that has been taken to a tar file, for {@link ClusterBuilder#from}. */
  public void saveSnapshot(String name, Path file) throws IOException {
    Files.write(file, http.send("GET", "snapshots/" + Http.encode(name) + ".tar", null, Duration.ZERO));
  }

  /** Goes back to how the cluster was when it became ready. All nodes run then, without a rule or a fault. */
  public void reset() { call("POST", "reset", null); }
  /** Goes back to a snapshot. All nodes run then, without a rule or a fault. */
  public void reset(String snapshot) { call("POST", "reset", Map.of("to", snapshot)); }

  /**
   * Calls any route; {@code call("GET", "openapi.json", null)} lists them.
   *
   * @param path what follows {@code /v1/}, percent-encoded
   * @param body maps, collections, strings, numbers, booleans and durations; or null for none
   */
  public Json call(String method, String path, Object body) {
    // These delete all rules, and the counts of their hits with them.
    if (method.equals("POST") && path.equals("reset") || method.equals("DELETE") && path.equals("rules")) ledger.releaseAll();
    return http.call(method, path, body);
  }

  /** What a failed test prints: the rules, the last events and requests, and the end of the program's log. */
  public String report() {
    List<String> lines = new ArrayList<>(List.of("minikafka at " + url));
    try {
      ledger.refresh();
      section(lines, "Rules", ledger.rules());
      section(lines, "Events", get("events").get("events").items(
          event -> Instant.ofEpochMilli(event.get("time").asLong()) + " " + event.get("text").text()));
      section(lines, "Requests", requests(RequestFilter.all()));
    } catch (MiniKafkaException e) {
      lines.add(e.getMessage());
    }
    if (process != null) section(lines, "Log", process.log());
    return String.join("\n", lines);
  }

  /**
   * Ends the cluster and deletes its data. One that was attached goes on, without the rules of this handle.
   *
   * @throws AssertionError if a rule has never fired, or if a rule or an expectation was begun and not ended
   */
  @Override public synchronized void close() {
    if (isClosed) return;
    try {
      ledger.check();
    } finally {
      end();
    }
  }

  @Override public String toString() { return "Cluster[" + bootstrap() + "]"; }

  Ledger ledger() { return ledger; }
  Json get(String path) { return call("GET", path, null); }

  /** Closes without a check. */
  synchronized void end() {
    isClosed = true;
    if (process == null) ledger.clear();
    else process.stop();
  }

  private static void section(List<String> lines, String title, List<?> items) {
    lines.add(title + (items.isEmpty() ? ": none" : ":"));
    items.stream().skip(Math.max(0, items.size() - 50)).forEach(item -> lines.add("  " + Json.escape(item.toString())));
  }
}
