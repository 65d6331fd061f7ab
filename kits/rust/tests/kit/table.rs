//! Runs `kits/cases.json`, the table that all kits share.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use minikafka_kit::{
    self as kit, Amount, Builder, Cluster, ErrorKind, Expectation, Filter, Record, Result, Rule,
};
use minikafka_kit::{NewOffset, SecurityProtocol, StoredRecord, Value, json};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[tokio::test]
async fn even_numbered_shared_test_cases_pass_on_a_single_threaded_runtime() {
    run_half(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn odd_numbered_shared_test_cases_pass_on_a_multi_threaded_runtime() {
    run_half(1).await;
}

async fn run_half(first: usize) {
    let cases: Vec<Value> = serde_json::from_str(include_str!("../../../cases.json")).unwrap();
    let mut failures = Vec::new();
    for case in cases.into_iter().skip(first).step_by(2) {
        let ended = tokio::spawn(run(case.clone())).await;
        let failure = ended.err().map(|panic| *panic.into_panic().downcast::<String>().unwrap());
        match (&failure, case["endFails"].as_str()) {
            (None, None) => {}
            (Some(message), Some(part)) if message.contains(part) => {}
            _ => failures.push(format!("{}: {failure:?}", case["name"])),
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

async fn run(case: Value) {
    let started = fields(&case["options"]).fold(Cluster::builder(), option).start().await;
    if let Some(part) = case["startFails"].as_str() {
        let error = started.unwrap_err();
        return assert!(error.to_string().contains(part), "{error}");
    }
    let mut run = Run { handles: vec![started.unwrap()], last: None, sent: None, open: Vec::new() };
    for step in list(&case["steps"]) {
        match (run.step(step).await, step.get("fails")) {
            (Ok(found), None) => {
                assert!(step.get("gives").is_none_or(|part| has(&found, part)), "{step} gave {found}");
            }
            (Err(error), Some(fails)) => {
                let kind =
                    fails.get("status").map_or(ErrorKind::Unmet, |status| ErrorKind::Refused(of(status)));
                assert!(
                    error.kind() == kind && error.to_string().contains(text(&fails["says"])),
                    "{step}: {error}"
                );
                let details = error.details().unwrap_or(&Value::Null);
                assert!(fails.get("context").is_none_or(|part| has(details, part)), "{step} gave {details}");
            }
            (other, _) => panic!("{step} gave {other:?}"),
        }
    }
}

fn of<T: DeserializeOwned>(value: &Value) -> T {
    T::deserialize(value).unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}

fn ms(value: &Value) -> Duration {
    Duration::from_millis(of(value))
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn fields(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    value.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value))
}

/// The fields of a step that go into its call.
fn arguments(step: &Value) -> impl Iterator<Item = (&str, &Value)> {
    fields(step).filter(|(key, _)| !["do", "gives", "fails"].contains(key))
}

fn has(found: &Value, part: &Value) -> bool {
    match (found, part) {
        (Value::Object(_), Value::Object(_)) => fields(part).all(|(key, part)| has(&found[key], part)),
        (Value::Array(a), Value::Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| has(a, b)),
        _ => found == part,
    }
}

fn option(builder: Builder, (key, value): (&str, &Value)) -> Builder {
    match key {
        "brokers" => builder.brokers(of(value)),
        "controllers" => builder.controllers(of(value)),
        "singleNode" => builder.single_node(),
        "firstBrokerId" => builder.first_broker_id(of(value)),
        "host" => builder.host(text(value)),
        "port" => builder.port(of(value)),
        "apis" => builder.apis(text(value)),
        "snapshot" => builder.from_snapshot(text(value)),
        "racks" => builder.racks(list(value).map(text)),
        "rackDelayMs" => builder.rack_delay(ms(value)),
        "zookeeper" => builder.zookeeper(),
        "apply" => builder.apply(format!("{}/../{}", env!("CARGO_MANIFEST_DIR"), text(value))),
        "properties" => {
            fields(value).fold(builder, |builder, (key, value)| builder.property(key, text(value)))
        }
        "saslMechanism" => builder.sasl_mechanism(text(value)),
        "securityProtocol" => builder.security_protocol(SecurityProtocol::for_name(text(value)).unwrap()),
        _ => panic!("unknown option {key}"),
    }
}

fn filter(filter: Filter, (key, value): (&str, &Value)) -> Filter {
    match key {
        "api" => filter.api(text(value)),
        "node" => filter.node(of(value)),
        "client" => filter.client(text(value)),
        "transactionalId" => filter.transactional_id(text(value)),
        "error" => filter.error(text(value)),
        _ => panic!("unknown filter {key}"),
    }
}

fn amount(value: &Value) -> Amount {
    match value.as_u64() {
        Some(number) => number.into(),
        None => (of::<u64>(&value["atLeast"])..=of(&value["atMost"])).into(),
    }
}

fn record(given: &Value) -> Record {
    fields(given).fold(Record::new(), |record, (key, value)| match key {
        "key" => record.key(text(value)),
        "value" => record.value(text(value)),
        "valueBase64" => record.value(STANDARD.decode(text(value)).unwrap()),
        "headers" => list(value).fold(record, |record, h| record.header(text(&h["key"]), text(&h["value"]))),
        _ => panic!("unknown field {key}"),
    })
}

fn offset(given: &Value) -> NewOffset {
    let topic = text(&given["topic"]);
    let offset = match given["offset"].as_str() {
        Some("earliest") => NewOffset::earliest(topic),
        Some("latest") => NewOffset::latest(topic),
        _ => NewOffset::at(topic, of(&given["offset"])),
    };
    if given["partition"].is_null() { offset } else { offset.partition(of(&given["partition"])) }
}

fn shown(record: &StoredRecord) -> Value {
    let headers = record.headers.iter();
    let headers: Value = headers
        .map(|(key, value)| json!({"key": key, "value": value.as_deref().map(String::from_utf8_lossy)}))
        .collect();
    let base64 = record.value.as_ref().map(|value| STANDARD.encode(value));
    let (key, value) = (record.key_text(), record.value_text());
    json!({"offset": record.offset, "key": key, "value": value, "valueBase64": base64, "headers": headers})
}

struct Run {
    /// The steps use the last one.
    handles: Vec<Cluster>,
    last: Option<Rule>,
    sent: Option<TcpStream>,
    open: Vec<TcpStream>,
}

impl Run {
    async fn step(&mut self, step: &Value) -> Result<Value> {
        let (kafka, topic) = (self.handles.last().unwrap(), step["topic"].as_str().unwrap_or_default());
        let group = kafka.group(step["group"].as_str().unwrap_or_default());
        let offsets: Vec<_> = list(&step["offsets"]).map(offset).collect();
        Ok(match text(&step["do"]) {
            "info" => json!(kafka.info().await?),
            "hosts" => kafka.bootstrap().split(',').map(|address| address.split(':').next()).collect(),
            "settings" => json!(kafka.settings()),
            "clusterSettings" => json!(kafka.cluster_settings().await?),
            "nodeInfo" => json!(kafka.node(of(&step["node"])).info().await?),
            "racks" => json!(kafka.racks().await?),
            "subjects" => subjects(&kafka.schema_registry_url()).await,
            _ if step.get("rack").is_some() => change_rack(kafka, step).await?,
            "topic" => json!(make_topic(kafka, step).await?),
            "compact" => json!(kafka.compact(topic).await?),
            "produce" => json!(kafka.produce(topic, list(&step["records"]).map(record)).await?),
            "produceMany" => {
                json!(kafka.produce(topic, vec!["x".repeat(of(&step["bytes"])); of(&step["count"])]).await?)
            }
            "records" => kafka.records(topic).await?.iter().map(shown).collect(),
            "countRecords" => {
                let records = kafka.records(topic).await?;
                let bytes: usize = records.iter().flat_map(|record| &record.value).map(Vec::len).sum();
                json!({"count": records.len(), "bytes": bytes})
            }
            "leader" => json!(kafka.partition(topic, of(&step["partition"])).info().await?.leader),
            "partition" => json!(kafka.partition(topic, of(&step["partition"])).info().await?),
            "group" => json!(group.info().await?),
            "rebalance" => json!(group.rebalance().await?),
            "setOffsets" if step["removeMembers"] == true => {
                json!(group.remove_members_and_set_offsets(&offsets).await?)
            }
            "setOffsets" => json!(group.set_offsets(&offsets).await?),
            "events" if step["group"].is_null() => json!(kafka.events().await?),
            "events" => json!(kafka.group_events(text(&step["group"])).await?),
            "requests" => json!(kafka.requests(arguments(step).fold(kit::requests(), filter)).await?),
            "saveSnapshot" => {
                let file = tempfile::NamedTempFile::new().unwrap();
                kafka.save_snapshot(text(&step["name"]), &file).await?;
                json!(String::from_utf8_lossy(&std::fs::read(&file).unwrap()[257..262]))
            }
            "advance" if step["expireProducers"] == true => {
                json!(kafka.advance_and_expire_producers(ms(&step["ms"])).await?)
            }
            "advance" => json!(kafka.advance(ms(&step["ms"])).await?),
            "call" => kafka.call(text(&step["method"]), text(&step["path"]), step["body"].clone()).await?,
            "hits" => json!(self.last.as_ref().unwrap().hits().await?),
            "ping" => receive(send(kafka, step).await).await,
            "receive" => receive(self.sent.take()).await,
            _ => json!(self.act(step).await?),
        })
    }

    /// The steps without a result.
    async fn act(&mut self, step: &Value) -> Result<()> {
        let kafka = self.handles.last().unwrap();
        match text(&step["do"]) {
            "fail" | "close" | "loseResponse" | "delay" | "throttle" | "hold" | "removeMember" => {
                self.last = Some(add_rule(kafka, step).await?);
            }
            "inject" => self.last = Some(kafka.inject(&step["rule"].to_string()).await?),
            "release" => self.last.as_ref().unwrap().release().await?,
            "send" => self.sent = send(kafka, step).await,
            "request" => {
                let mut stream = send(kafka, step).await;
                assert_ne!(receive(stream.as_mut()).await, "closed", "{}", step["note"]);
                self.open.extend(stream);
            }
            "configure" => {
                for (key, value) in arguments(step) {
                    match key {
                        "waitForSlowNodes" => kafka.set_wait_for_slow_nodes(of(value)).await?,
                        "waitForAutoCreatedTopics" => {
                            kafka.set_wait_for_auto_created_topics(of(value)).await?
                        }
                        _ => panic!("unknown setting {key}"),
                    }
                }
            }
            "attach" => self.handles.push(Cluster::attach(&kafka.url()).await?),
            "detach" => drop(self.handles.pop()),
            "expect" => {
                let mut all = list(&step["that"]).map(|that| self.expectation(that));
                let first = kafka.expect(all.next().unwrap());
                let expect = arguments(step).fold(
                    all.fold(first, kit::Expect::and),
                    |expect, (key, value)| match key {
                        "that" => expect,
                        "withinMs" => expect.within(ms(value)),
                        "staysMs" => expect.stays(ms(value)),
                        _ => panic!("unknown field {key}"),
                    },
                );
                expect.await?;
            }
            "report" => {
                let report = kafka.report().await;
                assert!(list(&step["has"]).all(|part| report.contains(text(part))), "{report}");
                assert!(!list(&step["lacks"]).any(|part| report.contains(text(part))), "{report}");
            }
            _ => steer(kafka, step).await?,
        }
        Ok(())
    }

    fn expectation(&self, that: &Value) -> Expectation {
        let subject = fields(that).find_map(|(key, value)| match key {
            "group" => Some(kit::group(text(value))),
            "client" => Some(kit::client(text(value))),
            "transaction" => Some(kit::transaction(text(value))),
            "topic" => Some(kit::topic(text(value))),
            "node" => Some(kit::node(of(value))),
            "rule" => Some(kit::rule(self.last.as_ref().unwrap())),
            "requests" => Some(fields(value).fold(kit::requests(), filter).count(amount(&that["count"]))),
            _ => None,
        });
        fields(that).fold(subject.unwrap(), |subject, (key, value)| match key {
            "group" | "client" | "transaction" | "node" | "rule" | "requests" | "count" => subject,
            "topic" => subject.topic(text(value)),
            "partition" => subject.partition(of(value)),
            "leader" => subject.leader(of(value)),
            "isr" => subject.isr(&of::<Vec<i32>>(value)),
            "state" => subject.state(text(value)),
            "records" => subject.records(amount(value)),
            "start" => subject.start(amount(value)),
            "end" => subject.end(amount(value)),
            "reading" => subject.reading(of(value)),
            "readsOwnRack" => subject.reads_own_rack(of(value)),
            "survivesRackLoss" => subject.survives_rack_loss(of(value)),
            "members" => subject.members(amount(value)),
            "lag" => subject.lag(amount(value)),
            "committed" => subject.committed(amount(value)),
            "hits" => subject.hits(amount(value)),
            _ => panic!("unknown condition {key}"),
        })
    }
}

async fn make_topic(kafka: &Cluster, step: &Value) -> Result<kit::TopicInfo> {
    let change = arguments(step).fold(kafka.topic(text(&step["name"])), |topic, (key, value)| match key {
        "name" => topic,
        "partitions" => topic.partitions(of(value)),
        "replicas" => topic.replicas(of(value)),
        "configs" => fields(value).fold(topic, |topic, (key, value)| topic.config(key, text(value))),
        _ => panic!("unknown field {key}"),
    });
    change.await
}

async fn change_rack(kafka: &Cluster, step: &Value) -> Result<Value> {
    let (rack, other) = (kafka.rack(text(&step["rack"])), step["other"].as_str().unwrap_or_default());
    let client_ids: Vec<_> = list(&step["clientIds"]).map(text).collect();
    Ok(match text(&step["do"]) {
        "cutOffRack" => json!(rack.cut_off().await?),
        "reconnectRack" => json!(rack.reconnect().await?),
        "linkRack" => json!(rack.link(of(&step["state"])).await?),
        "placeClients" => json!(rack.place_clients(&client_ids).await?),
        "setRackDelay" => json!(rack.set_delay(other, ms(&step["delayMs"])).await?),
        "setRackRate" => json!(rack.set_rate(other, of(&step["bytesPerSecond"])).await?),
        unknown => panic!("unknown step {unknown}"),
    })
}

async fn add_rule(kafka: &Cluster, step: &Value) -> Result<Rule> {
    let when = arguments(step).fold(kafka.when(text(&step["api"])), |when, (key, value)| match key {
        "api" | "error" | "ms" => when,
        "client" => when.client(text(value)),
        "group" => when.group(text(value)),
        "transactionalId" => when.transactional_id(text(value)),
        "key" => when.key(text(value)),
        "node" => when.node(of(value)),
        "after" => when.after(of(value)),
        "times" => when.times(of(value)),
        "optional" => when.optional(),
        _ => panic!("unknown field {key}"),
    });
    match text(&step["do"]) {
        "fail" => when.fail(text(&step["error"])).await,
        "close" => when.close().await,
        "loseResponse" => when.lose_response().await,
        "delay" => when.delay(ms(&step["ms"])).await,
        "throttle" => when.throttle(ms(&step["ms"])).await,
        "removeMember" => when.remove_member().await,
        _ => when.hold().await,
    }
}

async fn steer(kafka: &Cluster, step: &Value) -> Result<()> {
    let node = || kafka.node(of(&step["node"]));
    let partition = || kafka.partition(text(&step["topic"]), of(&step["partition"]));
    match text(&step["do"]) {
        "deleteTopic" => kafka.delete_topic(text(&step["name"])).await,
        "electUncleanLeader" => partition().elect_unclean_leader(of(&step["node"])).await,
        "moveLeader" => partition().move_leader(of(&step["to"])).await,
        "shrinkIsr" => partition().shrink_isr(&of::<Vec<i32>>(&step["to"])).await,
        "restoreIsr" => partition().restore_isr().await,
        "kill" => node().kill().await,
        "stop" => node().stop().await,
        "start" => node().start().await,
        "freeze" => node().freeze().await,
        "cutOff" => node().cut_off().await,
        "reconnect" => node().reconnect().await,
        "link" => {
            node().link_clients(of(&step["clients"])).await?;
            let to: Vec<_> =
                fields(&step["to"]).map(|(id, state)| (id.parse().unwrap(), of(state))).collect();
            node().link_to(to).await
        }
        "disk" if step.get("full").is_some() => node().disk_full(of(&step["full"])).await,
        "disk" => node().disk_latency(ms(&step["latencyMs"])).await,
        "moveCoordinator" => kafka.group(text(&step["group"])).move_coordinator(of(&step["to"])).await,
        "deleteGroup" => kafka.group(text(&step["group"])).delete().await,
        "expire" => kafka.group(text(&step["group"])).expire().await,
        "fence" => kafka.fence(text(&step["transactionalId"])).await,
        "holdSessions" => kafka.hold_sessions(of(&step["held"])).await,
        "snapshot" => kafka.snapshot(text(&step["name"])).await,
        "reset" if step.get("to").is_some() => kafka.reset_to(text(&step["to"])).await,
        "reset" => kafka.reset().await,
        "zookeeperDown" => kafka.zookeeper().down().await,
        "zookeeperUp" => kafka.zookeeper().up().await,
        "zookeeperExpire" => kafka.zookeeper().expire(of(&step["node"])).await,
        other => panic!("unknown step {other}"),
    }
}

/// Sends the step's `frame`, or else ApiVersions 0 as client `ping`.
async fn send(kafka: &Cluster, step: &Value) -> Option<TcpStream> {
    let address = kafka.bootstrap().split(',').nth(of::<usize>(&step["node"]) - 1).unwrap();
    let mut stream = TcpStream::connect(address).await.ok()?;
    let frame = step["frame"].as_str().map(|frame| STANDARD.decode(frame).unwrap());
    stream.write_all(frame.as_deref().unwrap_or(b"\0\0\0\x0e\0\x12\0\0\0\0\0\x01\0\x04ping")).await.ok()?;
    Some(stream)
}

async fn receive(stream: Option<impl AsyncReadExt + Unpin>) -> Value {
    let (Some(mut stream), mut head) = (stream, [0; 10]) else { return json!("closed") };
    match tokio::time::timeout(crate::WAIT_TIMEOUT, stream.read_exact(&mut head)).await.unwrap() {
        Ok(_) => json!(i16::from_be_bytes([head[8], head[9]])),
        Err(_) => json!("closed"),
    }
}

/// The subjects of the registry at this URL.
async fn subjects(url: &str) -> Value {
    let (address, path) = url.strip_prefix("http://").unwrap().split_once('/').unwrap();
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!("GET /{path}/subjects HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();

    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}
