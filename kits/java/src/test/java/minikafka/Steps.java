package minikafka;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import java.io.DataInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.OptionalLong;
import java.util.function.Function;
import java.util.stream.Collectors;

/** The kit's public calls for the steps of the table. */
final class Steps implements AutoCloseable {
  private static final byte[] PING = {0, 0, 0, 14, 0, 18, 0, 0, 0, 0, 0, 1, 0, 4, 'p', 'i', 'n', 'g'};
  private final Cluster started;
  /** They stay open until the case ends, because a group is reading only on open connections. */
  private final List<Socket> sockets = new ArrayList<>();
  private Cluster kafka;
  private Rule last;
  private Socket sent;

  Steps(Cluster kafka) { this.kafka = started = kafka; }

  @Override public void close() throws IOException {
    for (Socket socket : sockets) socket.close();
  }

  Object run(Json step) throws IOException {
    String topic = step.get("topic").text(), name = step.get("name").text();
    Node node = step.get("node").isNull() ? null : kafka.node(step.get("node").asInt());
    Partition partition = step.get("partition").isNull() ? null : kafka.topic(topic).partition(step.get("partition").asInt());
    Rack rack = step.get("rack").isNull() ? null : kafka.rack(step.get("rack").text());
    switch (step.get("do").text()) {
      case "info": return Map.of("mode", kafka.mode(), "controller", kafka.controller().map(Node::id).orElse(-1),
          "nodes", map(kafka.nodes(), one -> Map.of("id", one.id(), "state", one.state(), "rack", one.rack().orElse(""))));
      case "hosts": return map(List.of(kafka.bootstrap().split(",")), address -> URI.create("//" + address).getHost());
      case "subjects": return subjects();
      case "settings": return object("securityProtocol", kafka.client().securityProtocol().name(),
          "saslMechanism", kafka.client().saslMechanism(), "username", kafka.client().username());
      case "clusterSettings":
        ClusterSettings settings = kafka.clusterSettings();
        return Map.of("waitForSlowNodes", settings.waitForSlowNodes(), "waitForAutoCreatedTopics", settings.waitForAutoCreatedTopics());
      case "configure":
        if (!step.get("waitForSlowNodes").isNull()) kafka.setWaitForSlowNodes(step.get("waitForSlowNodes").isTrue());
        if (!step.get("waitForAutoCreatedTopics").isNull()) kafka.setWaitForAutoCreatedTopics(step.get("waitForAutoCreatedTopics").isTrue());
        break;
      case "nodeInfo": return Map.of("id", node.id(), "state", node.state());
      case "request": assertNotEquals("closed", receive(send(node, Base64.getDecoder().decode(step.get("frame").text()))), step.get("note").text()); break;
      case "ping": return receive(send(node, PING));
      case "send": sent = send(node, PING); break;
      case "receive": return receive(sent);
      case "topic": return topic(step);
      case "deleteTopic": kafka.topic(name).delete(); break;
      case "compact": return kafka.topic(topic).compact();
      case "produce": return map(kafka.produce(topic, step.get("records").items(Steps::record)), Steps::show);
      case "produceMany":
        kafka.produce(topic, Collections.nCopies(step.get("count").asInt(), KafkaRecord.of(new byte[step.get("bytes").asInt()])));
        break;
      case "records": return map(kafka.records(topic), Steps::show);
      case "countRecords":
        List<KafkaRecord> records = kafka.records(topic);
        return Map.of("count", records.size(), "bytes", records.stream().mapToInt(record -> record.value().length).sum());
      case "fail": rule(step, when -> when.fail(step.get("error").text())); break;
      case "close": rule(step, When::close); break;
      case "loseResponse": rule(step, When::closeAfterwards); break;
      case "delay": rule(step, when -> when.delay(millis(step.get("ms")))); break;
      case "throttle": rule(step, when -> when.throttle(millis(step.get("ms")))); break;
      case "hold": rule(step, When::hold); break;
      case "removeMember": rule(step, When::removeMember); break;
      case "inject": last = kafka.inject(step.get("rule").fields(Json::value)); break;
      case "hits": return last.hits();
      case "release": last.release(); break;
      case "expect":
        Expectation expectation = kafka.expect(step.get("that").items(this::subject).toArray(Subject[]::new));
        if (!step.get("staysMs").isNull()) expectation.stays(millis(step.get("staysMs")));
        if (step.get("withinMs").isNull()) expectation.now();
        else expectation.within(millis(step.get("withinMs")));
        break;
      case "requests": return map(kafka.requests(filter(step)), Steps::show);
      case "events": return map(step.get("group").isNull() ? kafka.eventLog() : kafka.eventLog(step.get("group").text()),
          event -> object("text", event.text(), "group", event.group().orElse(null), "kind", event.kind().orElse(null)));
      case "call": return kafka.call(step.get("method").text(), step.get("path").text(), step.get("body").value());
      case "leader": return kafka.leader(topic, partition.id()).id();
      case "moveLeader": partition.moveLeader(step.get("to").asInt()); break;
      case "electUncleanLeader": partition.electUncleanLeader(node.id()); break;
      case "partition": return object("leader", partition.leader().id(), "isr", partition.isr(), "start", orNull(partition.start()), "end", orNull(partition.end()));
      case "shrinkIsr": partition.shrinkIsr(ids(step.get("to"))); break;
      case "restoreIsr": partition.restoreIsr(); break;
      case "kill": node.kill(); break;
      case "stop": node.stop(); break;
      case "start": node.start(); break;
      case "freeze": node.freeze(); break;
      case "cutOff": node.cutOff(); break;
      case "reconnect": node.reconnect(); break;
      case "link":
        Map<Integer, Node.Link> links = new HashMap<>();
        step.get("to").fields(Steps::link).forEach((id, link) -> links.put(Integer.valueOf(id), link));
        node.linkToClients(link(step.get("clients")));
        node.linkTo(links);
        break;
      case "disk":
        if (!step.get("latencyMs").isNull()) node.diskLatency(millis(step.get("latencyMs")));
        if (!step.get("full").isNull()) node.diskFull(step.get("full").isTrue());
        break;
      case "racks": return show(kafka.racks());
      case "cutOffRack": return show(rack.cutOff());
      case "reconnectRack": return show(rack.reconnect());
      case "linkRack": return show(rack.link(link(step.get("state"))));
      case "placeClients": return show(rack.placeClients(step.get("clientIds").items(Json::text).toArray(String[]::new)));
      case "setRackDelay": return show(rack.setDelay(step.get("other").text(), millis(step.get("delayMs"))));
      case "setRackRate": return show(rack.setRate(step.get("other").text(), step.get("bytesPerSecond").asLong()));
      case "group": return show(kafka.group(step.get("group").text()).info());
      case "rebalance": return show(kafka.group(step.get("group").text()).rebalance());
      case "setOffsets":
        Group group = kafka.group(step.get("group").text());
        NewOffset[] offsets = step.get("offsets").items(Steps::offset).toArray(NewOffset[]::new);
        return show(step.get("removeMembers").isTrue() ? group.removeMembersAndSetOffsets(offsets) : group.setOffsets(offsets));
      case "deleteGroup": kafka.group(step.get("group").text()).delete(); break;
      case "moveCoordinator": kafka.group(step.get("group").text()).moveCoordinator(step.get("to").asInt()); break;
      case "expire": return kafka.group(step.get("group").text()).expire();
      case "fence": kafka.fence(step.get("transactionalId").text()); break;
      case "advance":
        Duration by = millis(step.get("ms"));
        return step.get("expireProducers").isTrue() ? kafka.advanceAndExpireProducers(by) : kafka.advance(by);
      case "holdSessions": kafka.holdSessions(step.get("held").isTrue()); break;
      case "snapshot": kafka.snapshot(name); break;
      case "saveSnapshot": return saveSnapshot(name);
      case "reset":
        if (step.get("to").isNull()) kafka.reset();
        else kafka.reset(step.get("to").text());
        break;
      case "zookeeperDown": kafka.zookeeperDown(); break;
      case "zookeeperUp": kafka.zookeeperUp(); break;
      case "zookeeperExpire": node.expireZookeeperSession(); break;
      case "attach": kafka = Cluster.attach(started.url()); break;
      case "detach": kafka.close(); kafka = started; break;
      case "report":
        String report = kafka.report();
        step.get("has").items().forEach(part -> Support.assertHas(part.text(), report));
        step.get("lacks").items().forEach(part -> assertFalse(report.contains(part.text()), report));
        break;
      default: throw new IllegalArgumentException("unknown step " + step);
    }
    return null;
  }

  private Object topic(Json step) {
    Topic topic = kafka.topic(step.get("name").text());
    if (!step.get("partitions").isNull()) topic = topic.partitions(step.get("partitions").asInt());
    if (!step.get("replicas").isNull()) topic = topic.replicas(step.get("replicas").asInt());
    for (var config : step.get("configs").fields(Json::text).entrySet()) topic = topic.config(config.getKey(), config.getValue());
    topic.create();
    return Map.of("configs", topic.configs(), "partitions", map(topic.partitions(), one -> Map.of("partition", one.id())));
  }

  private List<String> subjects() throws IOException {
    try (InputStream body = URI.create(kafka.schemaRegistryUrl() + "/subjects").toURL().openConnection(Proxy.NO_PROXY).getInputStream()) {
      return Json.parse(new String(body.readAllBytes(), StandardCharsets.UTF_8)).items(Json::text);
    }
  }

  private String saveSnapshot(String name) throws IOException {
    Path file = Files.createTempFile("snapshot", ".tar");
    try {
      kafka.saveSnapshot(name, file);
      return new String(Files.readAllBytes(file), 257, 5, StandardCharsets.US_ASCII);
    } finally {
      Files.delete(file);
    }
  }

  private void rule(Json step, Function<When, When.Then> action) {
    When when = kafka.when(step.get("api").text());
    if (!step.get("client").isNull()) when.client(step.get("client").text());
    if (!step.get("topic").isNull()) when.topic(step.get("topic").text());
    if (!step.get("group").isNull()) when.group(step.get("group").text());
    if (!step.get("transactionalId").isNull()) when.transactionalId(step.get("transactionalId").text());
    if (!step.get("key").isNull()) when.key(step.get("key").text());
    step.get("node").optionalInt().ifPresent(when::node);
    step.get("after").optionalInt().ifPresent(when::after);
    if (step.get("optional").isTrue()) when.optional();
    last = step.get("times").isNull() ? action.apply(when).always() : action.apply(when).times(step.get("times").asInt());
  }

  private Subject subject(Json that) {
    Subject subject = null;
    for (var field : that.fields(value -> value).entrySet()) {
      Json value = field.getValue();
      switch (field.getKey()) {
        case "topic": subject = subject == null ? Subject.topic(value.text()) : subject.onTopic(value.text()); break;
        case "group": subject = Subject.group(value.text()); break;
        case "client": subject = Subject.client(value.text()); break;
        case "transaction": subject = Subject.transaction(value.text()); break;
        case "node": subject = Subject.node(value.asInt()); break;
        case "rule": subject = Subject.rule(last); break;
        case "requests": subject = Subject.requests(filter(value)); break;
        case "partition": subject = subject.partition(value.asInt()); break;
        case "state": subject = subject.state(value.text()); break;
        case "leader": subject = subject.leader(value.asInt()); break;
        case "isr": subject = subject.isr(ids(value)); break;
        case "start": subject = subject.start(value.asLong()); break;
        case "end": subject = subject.end(value.asLong()); break;
        case "members": subject = subject.members(value.asLong()); break;
        case "reading": subject = subject.reading(value.isTrue()); break;
        case "readsOwnRack": subject = subject.readsOwnRack(value.isTrue()); break;
        case "survivesRackLoss": subject = subject.survivesRackLoss(value.isTrue()); break;
        case "lag": subject = subject.lag(value.asLong()); break;
        case "committed": subject = subject.committed(value.asLong()); break;
        case "hits": subject = subject.hits(value.asLong()); break;
        case "count": subject = subject.count(value.asLong()); break;
        case "records":
          subject = value.value() instanceof Map
              ? subject.records(Subject.between(value.get("atLeast").asLong(), value.get("atMost").asLong())) : subject.records(value.asLong());
          break;
        default: throw new IllegalArgumentException("unknown field in " + that);
      }
    }
    return subject;
  }

  private static RequestFilter filter(Json fields) {
    RequestFilter filter = RequestFilter.all();
    if (!fields.get("api").isNull()) filter = filter.api(fields.get("api").text());
    if (!fields.get("client").isNull()) filter = filter.client(fields.get("client").text());
    if (!fields.get("node").isNull()) filter = filter.node(fields.get("node").asInt());
    if (!fields.get("transactionalId").isNull()) filter = filter.transactionalId(fields.get("transactionalId").text());
    return fields.get("error").isNull() ? filter : filter.error(fields.get("error").text());
  }

  private static KafkaRecord record(Json fields) {
    String base64 = fields.get("valueBase64").text();
    KafkaRecord record = base64 == null ? KafkaRecord.of(fields.get("value").text()) : KafkaRecord.of(Base64.getDecoder().decode(base64));
    for (Json header : fields.get("headers").items()) record = record.withHeader(header.get("key").text(), header.get("value").text());
    return record.withKey(fields.get("key").text());
  }

  private static Object show(KafkaRecord record) {
    return object("partition", record.partition(), "offset", record.offset(), "key", record.keyText(), "value", record.valueText(),
        "valueBase64", record.value() == null ? null : Base64.getEncoder().encodeToString(record.value()),
        "headers", map(record.headers(), header -> object("key", header.key(), "value", header.valueText())));
  }

  private static Object show(Request request) {
    return object("node", request.node(), "client", request.client(), "api", request.api(), "state", request.state(),
        "error", request.error().orElse(null), "rule", request.rule().orElse(null), "transactionalId", request.transactionalId().orElse(null),
        "topics", map(request.topics(), topic -> object("topic", topic, "partitions", request.partitions(topic), "offsets", request.offsets(topic),
            "error", request.topicError(topic).orElse(null), "errors", request.partitionErrors(topic))));
  }

  private static Object show(GroupInfo group) {
    return object("kind", group.kind(), "state", group.state(), "coordinator", group.coordinator(), "lag", orNull(group.lag()),
        "members", map(group.members(), one -> object("member", one.id(), "client", one.client(), "host", one.host(), "assignment", one.assignment())),
        "offsets", map(group.offsets(), one -> object("topic", one.topic(), "partition", one.partition(),
            "committed", orNull(one.committed()), "end", orNull(one.end()), "lag", orNull(one.lag()))));
  }

  private static Object show(RacksInfo info) {
    return object("racks", map(info.racks(), Steps::show), "links", map(info.links(), Steps::show), "truncated", info.truncated(),
        "traffic", map(info.traffic(), one -> object("reader", one.reader(), "from", one.from(), "to", one.to().orElse(null), "bytes", one.bytes())),
        "consumers", map(info.consumers(), Steps::show));
  }

  private static Object show(RackInfo rack) {
    return object("name", rack.name(), "nodes", rack.nodes(), "link", rack.link(), "clients", rack.clients(), "warning", rack.warning().orElse(null));
  }

  private static Object show(RackLink link) {
    return object("between", link.between(), "delay", link.delay().isZero() ? "0s" : link.delay(), "bytesPerSecond", link.bytesPerSecond(),
        "warning", link.warning().orElse(null));
  }

  private static Object show(RacksInfo.Consumer consumer) {
    return object("client", consumer.client(), "rack", consumer.rack().orElse(null), "clientRack", consumer.clientRack().orElse(null),
        "connected", consumer.connected(), "partitions", map(consumer.partitions(), one -> object("topic", one.topic(),
            "partition", one.partition(), "node", one.node(), "leader", one.leader(), "bytes", one.bytes())));
  }

  private static NewOffset offset(Json fields) {
    String topic = fields.get("topic").text();
    Object to = fields.get("offset").value();
    NewOffset offset = to.equals("earliest") ? NewOffset.earliest(topic) : to.equals("latest") ? NewOffset.latest(topic) : NewOffset.at(topic, (Long) to);
    return fields.get("partition").isNull() ? offset : offset.partition(fields.get("partition").asInt());
  }

  /** Returns null if the node takes no request. */
  private Socket send(Node node, byte[] frame) throws IOException {
    URI address = URI.create("//" + kafka.bootstrap().split(",")[node.id() - 1]);
    Socket socket = new Socket();
    sockets.add(socket);
    try {
      socket.connect(new InetSocketAddress(address.getHost(), address.getPort()));
      socket.setSoTimeout(60_000);
      socket.getOutputStream().write(frame);
      return socket;
    } catch (IOException e) {
      socket.close();
      return null;
    }
  }

  private static Object receive(Socket socket) throws IOException {
    if (socket == null) return "closed";
    try {
      DataInputStream in = new DataInputStream(socket.getInputStream());
      in.readLong();
      return in.readShort();
    } catch (SocketTimeoutException e) {
      throw e;
    } catch (IOException e) {
      return "closed";
    }
  }

  private static Map<Object, Object> object(Object... pairs) {
    Map<Object, Object> fields = new HashMap<>();
    for (int i = 0; i < pairs.length; i += 2) fields.put(pairs[i], pairs[i + 1]);
    return fields;
  }

  private static <T> List<Object> map(List<T> items, Function<T, Object> show) { return items.stream().map(show).collect(Collectors.toList()); }
  private static Long orNull(OptionalLong number) { return number.isPresent() ? number.getAsLong() : null; }
  private static Duration millis(Json count) { return Duration.ofMillis(count.asLong()); }
  private static Integer[] ids(Json list) { return list.items(Json::asInt).toArray(Integer[]::new); }
  private static Node.Link link(Json state) { return Node.Link.valueOf(state.text().toUpperCase(Locale.ROOT)); }
}
