package minikafka;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * A running cluster. When a call returns, its change has taken effect on every running broker. This class is thread-safe.
 * Get one from {@link MiniKafka}, or start your own:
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

  /**
   * Attaches to a running cluster, such as {@code http://127.0.0.1:9092}, without resetting it. Closing the handle only deletes the rules it
   * added.
   */
  public static Cluster attach(String url) {
    if (!url.startsWith("http://")) throw new IllegalArgumentException("The cluster URL must look like http://127.0.0.1:9092, not " + url);
    String base = url.replaceAll("/+$", "");
    Json cluster = new Http(List.of(base)).call("GET", "cluster", null);
    Program.checkVersion(base, cluster);
    return new Cluster(base, cluster, null);
  }

  /** The value for {@code bootstrap.servers}. */
  public String bootstrap() { return ready.get("bootstrap").text(); }
  /** The same as {@link #bootstrap()}, under the name that Testcontainers uses. */
  public String getBootstrapServers() { return bootstrap(); }
  /** The URL of the dashboard and control API, as accepted by {@link #attach}. */
  public String url() { return url; }
  /** The value for {@code schema.registry.url}. */
  public String schemaRegistryUrl() {
    Json reported = ready.get("schemaRegistryUrl");
    // An attached cluster may be behind a port mapping, which only its URL is known to pass.
    return process == null || reported.isNull() ? url + "/schema-registry" : reported.text();
  }
  /** The connection settings for your application's Kafka clients. */
  public ClientSettings client() { return new ClientSettings(ready.get("client")); }
  /** The connection settings for the super user. */
  public ClientSettings admin() { return new ClientSettings(ready.get("admin")); }
  /** The metadata mode: "kraft" or "zookeeper". */
  public String mode() { return get("cluster").get("mode").text(); }
  /** The node that is the active controller, if there is one. */
  public Optional<Node> controller() { return get("cluster").get("controller").optionalInt().stream().mapToObj(this::node).findAny(); }
  public List<Node> nodes() { return get("cluster").get("nodes").items(node -> node(node.get("id").asInt())); }
  public Node node(int id) { return new Node(this, id); }
  /** Returns a handle for one of the racks in {@link ClusterBuilder#racks}. */
  public Rack rack(String name) { return new Rack(this, name); }
  /** Returns the racks, the links and traffic between them, and the replicas that each consumer reads from. */
  public RacksInfo racks() { return new RacksInfo(get("racks")); }
  /** Returns a handle for a topic, which need not exist yet. See {@link Topic#create()}. */
  public Topic topic(String name) { return new Topic(this, name, Map.of()); }
  public Group group(String id) { return new Group(this, id); }
  /** Returns the partition's current leader. */
  public Node leader(String topic, int partition) { return topic(topic).partition(partition).leader(); }

  public ClusterSettings clusterSettings() { return new ClusterSettings(get("settings")); }
  /** Sets whether an unresponsive broker is treated as slow (the default), or as dead as in Apache Kafka. */
  public void setWaitForSlowNodes(boolean wait) { call("PUT", "settings", Map.of("waitForSlowNodes", wait)); }
  /** Sets whether the first Metadata response for an auto-created topic has leaders (the default), or an error as in Apache Kafka. */
  public void setWaitForAutoCreatedTopics(boolean wait) { call("PUT", "settings", Map.of("waitForAutoCreatedTopics", wait)); }

  /** Produces one record without a key for each value. */
  public List<KafkaRecord> produce(String topic, String... values) {
    return produce(topic, Arrays.stream(values).map(KafkaRecord::of).collect(Collectors.toList()));
  }

  /** Produces records, up to 4 MiB of JSON per call, and returns them with their partitions and offsets. */
  public List<KafkaRecord> produce(String topic, List<KafkaRecord> records) { return topic(topic).produce(records); }
  /** Returns all committed records of a topic, in offset order within each partition. */
  public List<KafkaRecord> records(String topic) { return topic(topic).records(); }

  /** Starts building a fault injection rule: {@code when(PRODUCE).topic("orders").fail("NOT_ENOUGH_REPLICAS").times(2)}. */
  public When when(Api api) { return when(api.toString()); }
  /** Starts building a rule for the Kafka API with this name, such as "DescribeAcls". */
  public When when(String api) { return new When(this, ledger, Map.of("api", api)); }
  /** Starts building a rule that matches every API. */
  public When whenAny() { return new When(this, ledger, Map.of()); }

  /**
   * Adds a rule in the control API's JSON form, as {@code minikafka explore} prints it. Its topic need not exist yet. Once it has fired,
   * {@link Expectation#within} waits 15 seconds longer.
   */
  public Rule inject(Map<String, ?> rule) { return addRule("test/rule", rule, false); }

  /** Starts an assertion that all conditions are true at once: {@code expect(topic("orders").records(1)).within(ofSeconds(5))}. */
  public Expectation expect(Subject... subjects) { return new Expectation(this, ledger, subjects); }
  /** Returns the matching entries of the request log, oldest first. */
  public List<Request> requests(RequestFilter filter) { return get("requests" + filter.query()).get("requests").items(Request::new); }
  /** Returns recent cluster events, such as leader changes, oldest first. */
  public List<String> events() { return get("events").get("events").items(event -> event.get("text").text()); }
  /** Like {@link #events()}, but with each event's time, group and kind. */
  public List<ClusterEvent> eventLog() { return get("events").get("events").items(ClusterEvent::new); }
  /** Returns a group's recent events, such as joins, leaves and rebalances, oldest first. */
  public List<ClusterEvent> eventLog(String group) { return get("events?group=" + Http.encode(group)).get("events").items(ClusterEvent::new); }

  /** Fences a transactional producer, and aborts its open transaction. */
  public void fence(String transactionalId) { call("POST", "producers/fence", Map.of("transactionalId", transactionalId)); }
  /** Ages existing records, offsets and transactions. Returns counts such as "segmentsDeleted" and "offsetsExpired". */
  public Map<String, Long> advance(Duration by) { return call("POST", "clock/advance", Map.of("by", by)).fields(Json::asLong); }

  /** Like {@link #advance}, but a running producer whose transactional id expires gets Kafka's fatal error. */
  public Map<String, Long> advanceAndExpireProducers(Duration by) {
    return call("POST", "clock/advance", Map.of("by", by, "producers", "expire")).fields(Json::asLong);
  }

  /** Suspends or resumes the timeouts of group members, for example while you are at a breakpoint. */
  public void holdSessions(boolean held) { call("PUT", "clock", Map.of("sessions", held ? "held" : "running")); }
  public void zookeeperDown() { call("PUT", "zookeeper", Map.of("state", "down")); }
  public void zookeeperUp() { call("PUT", "zookeeper", Map.of("state", "up")); }

  /** Saves the cluster's data in memory, for use with {@link #reset(String)} and {@link #saveSnapshot}. */
  public void snapshot(String name) { call("POST", "snapshots", Map.of("name", name)); }

  /** Writes an existing snapshot to a tar file that {@link ClusterBuilder#from} can load. */
  public void saveSnapshot(String name, Path file) throws IOException {
    Files.write(file, http.send("GET", "snapshots/" + Http.encode(name) + ".tar", null, Duration.ZERO));
  }

  /** Restores the cluster's initial state, starts all nodes, and clears all rules and faults. */
  public void reset() { call("POST", "reset", null); }
  /** Restores a snapshot, starts all nodes, and clears all rules and faults. */
  public void reset(String snapshot) { call("POST", "reset", Map.of("to", snapshot)); }

  /**
   * Calls any control API route; {@code call("GET", "openapi.json", null)} lists them.
   *
   * @param path the path after {@code /v1/}, percent-encoded
   * @param body maps, collections, strings, numbers, booleans and durations; or null for none
   */
  public Json call(String method, String path, Object body) {
    // These delete all rules, and the counts of their hits with them.
    if (method.equals("POST") && path.equals("reset") || method.equals("DELETE") && path.equals("rules")) ledger.releaseAll();
    return http.call(method, path, body);
  }

  /** Returns the failure report: the rules, recent events and requests, and the end of the server log. */
  public String report() {
    List<String> lines = new ArrayList<>(List.of("minikafka at " + url));
    try {
      ledger.refresh();
      section(lines, "Rules", ledger.rules());
      section(lines, "Events", eventLog());
      section(lines, "Requests", requests(RequestFilter.all()));
    } catch (MiniKafkaException e) {
      lines.add(e.getMessage());
    }
    if (process != null) section(lines, "Log", sinceReset(process.log()));
    return String.join("\n", lines);
  }

  /**
   * Stops the cluster and deletes its data. For an attached cluster, only deletes the rules added through this handle.
   *
   * @throws AssertionError if a rule has never fired, or if a rule or an expectation was left unfinished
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

  Http http() { return http; }
  Ledger ledger() { return ledger; }
  Json get(String path) { return call("GET", path, null); }

  Rule addRule(String path, Map<String, ?> rule, boolean isOptional) {
    Rule added = new Rule(this, call("POST", path, rule).get("id").text(), Json.write(rule), isOptional);
    ledger.rules().add(added);
    return added;
  }

  /** Closes without a check. */
  synchronized void end() {
    isClosed = true;
    Exploration.remove(this);
    if (process == null) ledger.clear();
    else process.stop();
  }

  /** The lines before the last reset belong to earlier tests. */
  private static List<String> sinceReset(List<String> log) {
    int first = Math.max(0, log.size() - 1);
    while (first > 0 && !log.get(first).contains("INFO The cluster was reset to ")) first--;
    return log.subList(first, log.size());
  }

  private static void section(List<String> lines, String title, List<?> items) {
    lines.add(title + (items.isEmpty() ? ": none" : ":"));
    items.stream().skip(Math.max(0, items.size() - 50)).forEach(item -> lines.add("  " + Json.escape(item.toString())));
  }
}
