//! Authorization on a running node with the StandardAuthorizer.
//!
//! The tests have one principal, `User:ANONYMOUS`, and tell clients apart by their addresses: the administrator
//! connects from [`ADMIN`], and the client under test from 127.0.0.1. At first no ACL exists, so everything is allowed
//! (`allow.everyone.if.no.acl.found`). The first ACLs cover every resource, so from then on only ACLs grant access.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::process::Command;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use minikafka_tests::needs::Need;
use minikafka_tests::node::{Node, Target, java};
use minikafka_tests::setup;
use minikafka_tests::wait::until_value;
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::acl::{ANY, CLUSTER, Operation, PatternType, Permission, ResourceType, WILDCARD};
use protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use protocol::messages::create_acls_request::AclCreation;
use protocol::messages::delete_acls_request::DeleteAclsFilter;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::*;
use protocol::request::{RequestHeader, parse_response_header};
use protocol::versions::ApiKey;
use protocol::{Decodable, Encodable, Request, StrBytes, parse_base64_id};
use serde_json::Value;

const STANDARD: (&str, &str) =
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
const ADMIN: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
const CLIENT: &str = "127.0.0.1";
/// The ids of the topics `t` and `u` in the recorded requests.
const RECORDED: [(&str, &str); 2] = [("t", "hVbrxtYNTheKGLLZ0LWcYA"), ("u", "pAmcKinLQgm-gkTnr0ht5A")];

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// An ACL in words: `Topic t literal Write`.
fn acl(words: &str, host: &str, permission: Permission) -> AclCreation {
    let [kind, name, pattern, operation] = words.split(' ').collect::<Vec<_>>()[..] else {
        panic!("{words:?} is no ACL")
    };
    let kind = ResourceType::ALL_WORDS.iter().find(|word| word.name() == kind).expect("a type");
    let operation = Operation::ALL_WORDS.iter().find(|word| word.name() == operation).expect("an operation");
    let pattern = if pattern == "prefixed" { PatternType::Prefixed } else { PatternType::Literal };
    AclCreation::default()
        .with_resource_type(kind.code())
        .with_resource_name(text(name))
        .with_resource_pattern_type(pattern.code())
        .with_principal(text("User:ANONYMOUS"))
        .with_host(text(host))
        .with_operation(operation.code())
        .with_permission_type(permission.code())
}

fn create(admin: &mut Wire, creations: Vec<AclCreation>) {
    let answer = admin.call(3, &CreateAclsRequest::default().with_creations(creations)).expect("an answer");
    assert!(answer.results.iter().all(|result| result.error_code == 0), "{answer:?}");
}

/// Removes all ACLs of the client under test.
fn clear(admin: &mut Wire) {
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(Some(text(CLIENT)))
        .with_operation(ANY)
        .with_permission_type(ANY);
    let answer = admin.call(3, &DeleteAclsRequest::default().with_filters(vec![filter])).expect("an answer");
    assert_eq!(answer.filter_results[0].error_code, 0);
}

/// A node on which only the administrator may do something.
fn guarded_node(extra: &[(&str, &str)]) -> (Node, Wire) {
    let properties = [&[STANDARD, ("allow.everyone.if.no.acl.found", "true")], extra].concat();
    let node = Node::fresh(Target::from_env(), &properties);
    let mut admin = Wire::connect_from(&node.bootstrap(), ADMIN).expect("a connection");
    let all = ResourceType::ALL_WORDS.iter().map(|kind| {
        let name = if *kind == ResourceType::Cluster { CLUSTER } else { WILDCARD };
        acl(&format!("{} {name} literal All", kind.name()), &ADMIN.to_string(), Permission::Allow)
    });
    create(&mut admin, all.collect());
    (node, admin)
}

/// All error codes in a response, whatever its type: they are the only fields whose names end so.
fn error_codes(key: i16, version: i16, frame: &[u8]) -> BTreeSet<i16> {
    let (_, start) = parse_response_header(key, version, frame).expect("a header");
    let mut body = Bytes::copy_from_slice(frame);
    body.advance(start);
    macro_rules! shown {
        ($($key:ident => $request:ident,)+) => {
            match key {
                $(ApiKey::$key => format!(
                    "{:?}",
                    <<$request as Request>::Response as Decodable>::decode(&mut body, version).expect("a response")
                ),)+
                _ => panic!("API {key} is unknown"),
            }
        };
    }
    let shown = protocol::each_request!(shown);
    let codes = shown.split("error_code: ").skip(1).map(|rest| {
        let digits =
            rest.find(|letter: char| letter != '-' && !letter.is_ascii_digit()).unwrap_or(rest.len());
        rest[..digits].parse::<i16>().expect("a code")
    });
    codes.filter(|code| *code != 0).collect()
}

/// What the recorded requests need: topics, offsets of groups, a transactional id.
fn prepare(admin: &mut Wire) -> Vec<([u8; 16], [u8; 16])> {
    let ids = RECORDED.map(|(name, recorded)| {
        let (error, id) = admin.create_topic_with_id(name, 1).expect("an answer");
        assert_eq!(error.code(), 0);
        (*parse_base64_id(recorded).expect("an id").as_bytes(), *id.as_bytes())
    });
    for name in ["del-allowed-6", "del-denied-6"] {
        admin.create_topic(name, 1).expect("an answer");
    }
    admin.produce("t", 0, batch(&["x"; 20])).expect("an answer");
    // Whoever looks for a coordinator makes its topic.
    for (kind, key) in [(0, "g"), (1, "x")] {
        let find =
            FindCoordinatorRequest::default().with_key_type(kind).with_coordinator_keys(vec![text(key)]);
        retry(|| admin.call(4, &find).expect("an answer").coordinators[0].error_code);
    }
    let begun = InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(text("x"))))
        .with_transaction_timeout_ms(60_000);
    retry(|| admin.call(4, &begun).expect("an answer").error_code);
    for group in ["g", "h"] {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(1);
        let topics = ["t", "u"].map(|topic| {
            OffsetCommitRequestTopic::default()
                .with_name(TopicName(text(topic)))
                .with_partitions(vec![partition.clone()])
        });
        let request =
            OffsetCommitRequest::default().with_group_id(GroupId(text(group))).with_topics(topics.to_vec());
        retry(|| admin.call(8, &request).expect("an answer").topics[0].partitions[0].error_code);
    }
    ids.to_vec()
}

/// Asks until a coordinator is there.
fn retry(ask: impl FnMut() -> i16) {
    until_value("the request succeeds", ask, |code| *code == 0);
}

fn hex(text: &str) -> Vec<u8> {
    hex::decode(text).expect("hex")
}

/// Sends each API without ACLs, with the minimal ACLs, and with one of those denied.
#[test]
fn every_api_requires_the_same_acls_as_apache_kafka() {
    let (node, mut admin) = guarded_node(&[]);
    let ids = prepare(&mut admin);
    let controller = format!("127.0.0.1:{}", node.controller_port());
    let recorded = std::fs::read_to_string(setup::root().join("tests/testdata/acls-4.1.2.jsonl"));
    let mut different = Vec::new();
    for line in recorded.expect("the recorded requests are there").lines() {
        let line: Value = serde_json::from_str(line).expect("JSON");
        let needed: Vec<&str> =
            line["acls"].as_array().expect("a list").iter().flat_map(Value::as_str).collect();
        let mut acls: Vec<_> = needed.iter().map(|words| acl(words, CLIENT, Permission::Allow)).collect();
        match line["user"].as_str() {
            Some("none") => acls.clear(),
            Some("denied") => acls.push(acl(needed[0], CLIENT, Permission::Deny)),
            _ => {}
        }
        create(&mut admin, acls);
        let mut frame = hex(line["request"].as_str().expect("hex"));
        for (old, new) in &ids {
            for at in 0..frame.len().saturating_sub(15) {
                if frame[at..at + 16] == *old {
                    frame[at..at + 16].copy_from_slice(new);
                }
            }
        }
        let header = RequestHeader::parse(&frame).expect("a header");
        let address = if line["to"] == "broker" { node.bootstrap() } else { controller.clone() };
        let answer = Wire::connect(&address).and_then(|mut wire| wire.exchange(&frame)).expect("an answer");
        let codes = error_codes(header.api_key, header.api_version, &answer);
        let expected = line["codes"].as_array().expect("a list").iter().filter_map(Value::as_i64);
        let expected: BTreeSet<i16> = expected.map(|code| code as i16).collect();
        if codes != expected {
            let (api, case, user) = (&line["api"], &line["case"], &line["user"]);
            different.push(format!("{api} {case} {user}: {codes:?}, not {expected:?}"));
        }
        clear(&mut admin);
    }
    assert!(different.is_empty(), "{different:#?}");
}

/// The whole request must be parsed before the first append. Otherwise, a malformed tail could make the broker skip the
/// authorization of what came before it.
#[test]
fn a_malformed_produce_request_cannot_bypass_authorization() {
    let (node, mut admin) = guarded_node(&[]);
    assert_eq!(admin.create_topic("t", 1).expect("an answer").code(), 0);
    let mut request = produce_request("t", 0, batch(&["x"]));
    let odd = request.topic_data[0].clone().with_name(TopicName(text("odd")));
    request.topic_data.push(odd);
    let mut body = BytesMut::new();
    request.encode(&mut body, 9).expect("a request");
    let at = body.windows(3).position(|bytes| bytes == b"odd").expect("the name");
    let mut no_text = body.to_vec();
    no_text[at] = 0xff;
    // The transactional id is the first field. Null is one byte, but two bytes can mean it too.
    let long_null = [&[0x80, 0], &body[1..]].concat();
    let with_id = [&[2, b'x'], &no_text[1..]].concat();
    for body in [no_text, long_null, with_id] {
        let mut frame = BytesMut::new();
        RequestHeader::put(ApiKey::PRODUCE, 9, 1, Some("wire"), &mut frame);
        frame.extend_from_slice(&body);
        let mut client = Wire::connect(&node.bootstrap()).expect("a connection");
        // It is an answer with errors, or the end of the connection.
        let _ = client.exchange(&frame);
    }
    let (error, offset) = admin.produce("t", 0, batch(&["y"])).expect("an answer");
    assert_eq!((error.code(), offset), (0, 0), "the records before are those of the client without rights");
}

/// Follower fetches are exempt from quotas, and any client can claim to be a follower.
#[test]
fn claiming_to_be_a_follower_does_not_bypass_quotas() {
    let (node, mut admin) = guarded_node(&[]);
    assert_eq!(admin.create_topic("t", 1).expect("an answer").code(), 0);
    create(&mut admin, vec![acl("Topic t literal Write", CLIENT, Permission::Allow)]);
    let entity =
        EntityData::default().with_entity_type(text("user")).with_entity_name(Some(text("ANONYMOUS")));
    let rate = OpData::default().with_key(text("producer_byte_rate")).with_value(1_000.0);
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![rate]);
    let quota = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    assert_eq!(admin.call(1, &quota).expect("an answer").entries[0].error_code, 0);

    let large = "x".repeat(100_000);
    let request = produce_request("t", 0, batch(&[&large]));
    // The quota and the ACL reach the broker a moment after their answers. A wait of the client shows that they have.
    retry(|| {
        let mut client = Wire::connect(&node.bootstrap()).expect("a connection");
        i16::from(client.call(9, &request).expect("an answer").throttle_time_ms == 0)
    });
    let mut client = Wire::connect(&node.bootstrap()).expect("a connection");
    client.call(12, &FetchRequest::default().with_replica_id(BrokerId(1))).expect("an answer");
    assert!(client.call(9, &request).expect("an answer").throttle_time_ms > 0);
}

#[test]
fn a_waiting_fetch_fails_authorization_after_its_acl_is_deleted() {
    let (node, mut admin) = guarded_node(&[]);
    assert_eq!(admin.create_topic("t", 1).expect("an answer").code(), 0);
    create(&mut admin, vec![acl("Topic t literal Read", CLIENT, Permission::Allow)]);
    let partition = FetchPartition::default().with_partition_max_bytes(1000);
    let topic = FetchTopic::default().with_topic(name("t")).with_partitions(vec![partition]);
    let fetch = FetchRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
    let connect = || Wire::connect(&node.bootstrap()).expect("a connection");
    let code = || connect().call(12, &fetch).expect("an answer").responses[0].partitions[0].error_code;
    retry(code);

    let mut client = connect();
    let waiting = client.send(12, &fetch.clone().with_min_bytes(1).with_max_wait_ms(60_000)).expect("sent");
    assert!(!client.is_answered(Duration::from_millis(200)).expect("an open connection"));
    clear(&mut admin);
    retry(|| i16::from(code() == 0));
    assert_eq!(admin.produce("t", 0, batch(&["secret"])).expect("an answer").0.code(), 0);
    let answer = client.receive::<FetchRequest>(12, waiting).expect("an answer");
    assert_eq!(answer.responses[0].partitions[0].error_code, 29, "{answer:?}");
}

/// The controller listener is open while the metadata log is replayed. The start of the log has no ACLs, which would
/// allow everything.
#[test]
fn requests_are_not_authorized_against_a_partly_replayed_metadata_log() {
    let mut node = Node::fresh(Target::from_env(), &[STANDARD, ("allow.everyone.if.no.acl.found", "true")]);
    let mut admin = Wire::connect_from(&node.bootstrap(), ADMIN).expect("a connection");
    // A log that is read in several steps.
    for round in 0..30 {
        let other =
            |number| acl(&format!("Topic t{round}-{number} literal Read"), "10.0.0.1", Permission::Allow);
        create(&mut admin, (0..1000).map(other).collect());
    }
    create(&mut admin, vec![acl("Cluster kafka-cluster literal All", &ADMIN.to_string(), Permission::Allow)]);
    node.kill();
    node.spawn();
    let controller = format!("127.0.0.1:{}", node.controller_port());
    let own = vec![acl("Cluster kafka-cluster literal All", CLIENT, Permission::Allow)];
    let request = CreateAclsRequest::default().with_creations(own);
    let (mut client, _) = Wire::connect_soon(&controller, Duration::from_secs(30)).expect("a connection");
    for _ in 0..3000 {
        assert_ne!(client.call(3, &request).expect("an answer").results[0].error_code, 0);
    }
}

#[test]
fn an_unsupported_authorizer_class_fails_startup() {
    // Apache Kafka loads any class that is on its class path.
    Need::Minikafka.require();
    let mut node = Node::prepared(Target::Ours, &[("authorizer.class.name", "org.example.Mine")]);
    let (_, said) = node.try_start().expect_err("it does not start");
    assert!(said.contains("org.example.Mine is not supported"), "{said}");
}

/// Apache Kafka's tool and minikafka's print the same output, and their changes take effect.
#[test]
#[ignore = "needs Java"]
fn the_kafka_acls_tool_adds_lists_and_removes_acls() {
    let (node, _admin) = guarded_node(&[]);
    // The tools come from 127.0.0.1 too. They may manage ACLs, and nothing else.
    let mut admin = Wire::connect_from(&node.bootstrap(), ADMIN).expect("a connection");
    create(
        &mut admin,
        ["Alter", "Describe"]
            .map(|operation| {
                acl(&format!("Cluster kafka-cluster literal {operation}"), CLIENT, Permission::Allow)
            })
            .to_vec(),
    );
    admin.create_topic("orders", 1).expect("an answer");
    let mut client = Wire::connect(&node.bootstrap()).expect("a connection");
    let mut write = || client.produce("orders", 0, batch(&["x"])).expect("an answer").0.code();
    for theirs in [true, false] {
        let run = |words: &str| {
            let words = words.split(' ');
            let mut command = match theirs {
                true => {
                    let java = java(setup::KAFKA);
                    let mut command = Command::new(&java[0]);
                    command.args(&java[1..]).arg("org.apache.kafka.tools.AclCommand");
                    command
                }
                false => {
                    let mut command = Command::new(setup::minikafka());
                    command.arg("kafka-acls");
                    command
                }
            };
            let output = command.args(["--bootstrap-server", &node.bootstrap()]).args(words).output();
            let output = output.expect("it runs");
            (output.status.code(), String::from_utf8(output.stdout).expect("text"))
        };
        assert_eq!(write(), 29);
        let entry = "(principal=User:ANONYMOUS, host=*, operation=WRITE, permissionType=ALLOW)";
        let resource = "ResourcePattern(resourceType=TOPIC, name=ord, patternType=PREFIXED)";
        let chosen =
            "--resource-pattern-type prefixed --topic ord --allow-principal User:ANONYMOUS --operation Write";
        let added = format!("Adding ACLs for resource `{resource}`: \n \t{entry}\n\n");
        assert_eq!(run(&format!("--add {chosen}")), (Some(0), added));
        assert_eq!(write(), 0);
        let listed = format!("Current ACLs for resource `{resource}`:\n\t{entry}\n\n");
        assert_eq!(
            run("--list --resource-pattern-type match --topic orders --principal User:ANONYMOUS").0,
            Some(0)
        );
        assert_eq!(run("--list --resource-pattern-type prefixed --topic ord"), (Some(0), listed));
        assert_eq!(run(&format!("--remove --force {chosen}")), (Some(0), String::new()));
        assert_eq!(write(), 29);
        let wrong = run("--add --topic t --allow-principal nobody");
        assert_eq!(wrong.0, Some(1));
        let message =
            "Error while executing ACL command: expected a string in format principalType:principalName";
        assert!(wrong.1.starts_with(message), "{}", wrong.1);
    }
}
