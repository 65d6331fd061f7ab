//! Each request that changes the cluster leaves a line with its user, its address, and the old and new value.

use std::collections::BTreeSet;
use std::fs;

use minikafka_tests::cluster::{Cluster, Mode, Quorum, Role, text};
use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::needs::Need;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::{until, until_accepted, until_value};
use minikafka_tests::wire::{Wire, batch, name};
use protocol::messages::add_raft_voter_request::Listener;
use protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use protocol::messages::create_topics_request::CreatableTopic;
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::leave_group_request::MemberIdentity;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use protocol::messages::*;
use protocol::{ErrorCode, versions};
use tempfile::TempDir;

const LOGGER: &str = "(minikafka.changes)";
const PASSWORD: &str = "swordfish-of-the-tests";

/// The APIs that need no line. Any other API that a broker offers must be exercised below.
const NOT_ADMINISTRATIVE: [&str; 4] = [
    // They only read.
    "ApiVersions Metadata Fetch ListOffsets OffsetFetch OffsetForLeaderEpoch FindCoordinator ListGroups DescribeGroups \
     ConsumerGroupDescribe ShareGroupDescribe StreamsGroupDescribe DescribeShareGroupOffsets DescribeAcls DescribeConfigs \
     DescribeLogDirs DescribeDelegationToken DescribeClientQuotas DescribeUserScramCredentials DescribeQuorum \
     DescribeCluster DescribeProducers DescribeTransactions ListTransactions DescribeTopicPartitions ListConfigResources \
     ListPartitionReassignments",
    // They are the ordinary work of producers and consumers.
    "Produce InitProducerId AddPartitionsToTxn AddOffsetsToTxn TxnOffsetCommit EndTxn JoinGroup SyncGroup Heartbeat \
     ConsumerGroupHeartbeat ShareGroupHeartbeat ShareFetch ShareAcknowledge StreamsGroupHeartbeat \
     StreamsGroupTopologyDescriptionUpdate",
    // They change only the connection.
    "SaslHandshake SaslAuthenticate",
    // Nodes send them to each other.
    "InitializeShareGroupState ReadShareGroupState WriteShareGroupState DeleteShareGroupState ReadShareGroupStateSummary \
     LeaderAndIsr StopReplica UpdateMetadata ControlledShutdown AlterPartition AllocateProducerIds",
];

/// Three nodes, which the user `ann` administers.
struct Administered {
    cluster: Cluster,
    files: TempDir,
    /// The APIs whose lines were found.
    logged: BTreeSet<String>,
}

impl Administered {
    fn start(mode: Mode) -> Self {
        Need::Minikafka.require();
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
        let login = |user| format!("{module} username=\"{user}\" password=\"{PASSWORD}\"");
        let users = format!("{} user_node=\"{PASSWORD}\" user_ann=\"{PASSWORD}\";", login("node"));
        let authorizer = match mode {
            Mode::KRaft(_) => "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            Mode::ZooKeeper(_) => "kafka.security.authorizer.AclAuthorizer",
        };
        let extra = [
            ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
            ("inter.broker.listener.name", "PLAINTEXT"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            ("sasl.mechanism.controller.protocol", "PLAIN"),
            ("listener.name.plaintext.plain.sasl.jaas.config", &users),
            ("listener.name.controller.plain.sasl.jaas.config", &users),
            ("authorizer.class.name", authorizer),
            ("super.users", "User:node;User:ann"),
            ("delegation.token.secret.key", PASSWORD),
            ("auto.leader.rebalance.enable", "false"),
            ("offsets.topic.num.partitions", "1"),
        ];
        let mut cluster = Cluster::prepared(&[Target::Ours; 3], &[Role::Combined; 3], mode, &extra);
        let data = cluster.node(1).data().display().to_string();
        cluster.node(1).set("log.dirs", Some(&format!("{data},{data}-second")));
        cluster.format();
        cluster.start_all();

        let files = tempfile::tempdir().unwrap();
        let properties = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={};",
            login("ann")
        );
        fs::write(files.path().join("ann"), properties).unwrap();
        Self { cluster, files, logged: BTreeSet::new() }
    }

    fn wire(&self, id: usize) -> Wire {
        let mut wire = self.cluster.wire(id);
        wire.call(1, &SaslHandshakeRequest::default().with_mechanism(text("PLAIN"))).unwrap();
        let login = SaslAuthenticateRequest::default().with_auth_bytes(format!("\0ann\0{PASSWORD}").into());
        assert_eq!(wire.call(1, &login).unwrap().error_code, 0);
        wire
    }

    /// Sends a request to each node in turn, until one accepts it.
    fn ask(&self, mut request: impl FnMut(&mut Wire) -> i16) {
        let mut nodes = (1..=3).cycle();
        until_value("a node accepts", || request(&mut self.wire(nodes.next().unwrap())), |code| *code == 0);
    }

    fn file(&self, content: &str) -> String {
        let path = self.files.path().join("input.json");
        fs::write(&path, content).unwrap();
        path.display().to_string()
    }

    fn tool(&self, command: &str) -> String {
        let bootstrap = self.cluster.node(1).bootstrap();
        let login = self.files.path().join("ann").display().to_string();
        let (tool, arguments) = command.split_once(' ').unwrap();
        let common = ["--bootstrap-server", &bootstrap, "--command-config", &login];
        let ran = run_ours(tool, &Vec::from_iter(common.into_iter().chain(arguments.split(' '))), "");
        assert_eq!(ran.code, 0, "{command}: {}", ran.text);
        ran.text
    }

    fn lines(&self) -> Vec<String> {
        let logs = String::from_iter((1..=3).map(|id| self.cluster.node(id).output().text(0) + "\n"));
        logs.lines().filter(|line| line.ends_with(LOGGER)).map(str::to_owned).collect()
    }

    /// Waits for the one line in which `ann` makes this change through this API.
    fn expect(&mut self, api: &str, change: &str) {
        let is_it = |line: &&String| {
            let parts =
                [" INFO ", change, "principal=\"User:ann\" host=127.0.0.1 ", &format!("request=\"{api}\"")];
            parts.iter().all(|part| line.contains(part))
        };
        let lines = until_value(
            &format!("{api}: {change}"),
            || self.lines(),
            |all| all.iter().any(|line| is_it(&line)),
        );
        assert_eq!(lines.iter().filter(is_it).count(), 1, "{lines:#?}");
        self.logged.insert(api.to_owned());
    }

    fn check(&mut self, command: &str, api: &str, change: &str) {
        self.tool(command);
        self.expect(api, change);
    }
}

fn topics_and_records(admin: &mut Administered) {
    let create = "kafka-topics --create --topic t --replica-assignment 1:2 --config retention.ms=5000000";
    admin.check(create, "CreateTopics", r#"partitions 1, replicas 2, "retention.ms" "5000000")."#);
    let grow = "kafka-topics --alter --topic t --partitions 2";
    admin.check(grow, "CreatePartitions", r#"Changed the partitions of topic "t" from 1 to 2."#);

    for id in 1..=3 {
        admin.wire(id).create_by_metadata(&format!("automatic-{id}"));
        admin.expect("CreateTopics", &format!("Created topic \"automatic-{id}\""));
    }

    let mut leader = admin.wire(1);
    until_accepted("the leader takes records", || leader.produce("t", 0, batch(&["x"; 9])).unwrap());
    let offsets = admin.file(r#"{"version":1,"partitions":[{"topic":"t","partition":0,"offset":2}]}"#);
    let deleted = r#"Deleted records of "t-0" up to offset 2: its start was 0, and is now 2."#;
    admin.check(&format!("kafka-delete-records --offset-json-file {offsets}"), "DeleteRecords", deleted);

    let topics = vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0] }];
    let markers = vec![WritableTxnMarker { producer_id: 77, topics, ..Default::default() }];
    leader.call(1, &WriteTxnMarkersRequest { markers }).unwrap();
    admin.expect("WriteTxnMarkers", r#"Aborted the transaction of producer 77 in "t-0"."#);
}

fn replicas(admin: &mut Administered) {
    let first = admin.cluster.node(1).data().display().to_string();
    let second = format!("{first}-second");
    let is_in_first = admin.cluster.node(1).data().join("t-0").exists();
    let [from, to] = if is_in_first { [first, second] } else { [second, first] };

    let plan = format!(
        r#"{{"version":1,"partitions":[{{"topic":"t","partition":0,"replicas":[2,1],"log_dirs":["any","{to}"]}}]}}"#
    );
    admin
        .tool(&format!("kafka-reassign-partitions --execute --reassignment-json-file {}", admin.file(&plan)));
    admin.expect("AlterPartitionReassignments", r#"Reassigned "t-0" from [1, 2] to [2, 1]."#);
    admin.expect("AlterReplicaLogDirs", &format!(r#"Reassigned "t-0" from directory "{from}" to "{to}"."#));

    let login = admin.files.path().join("ann").display().to_string();
    let bootstrap = admin.cluster.node(1).bootstrap();
    let words = format!(
        "--bootstrap-server {bootstrap} --admin.config {login} --election-type preferred --topic t --partition 0"
    );
    assert_eq!(run_ours("kafka-leader-election", &Vec::from_iter(words.split(' ')), "").code, 0);
    admin.expect("ElectLeaders", r#"Changed the leader of "t-0" from 1 to 2."#);
}

fn configurations(admin: &mut Administered) {
    for (arguments, change) in [
        (
            "--topic t --add-config retention.ms=6000000",
            r#""retention.ms" of topic "t" from "5000000" to "6000000""#,
        ),
        (
            "--broker-defaults --add-config log.retention.bytes=9000000",
            r#"of all brokers from the default to "9000000""#,
        ),
        (
            "--broker-logger 2 --add-config kafka.controller=WARN",
            r#"logger "kafka.controller" from INFO to WARN"#,
        ),
    ] {
        admin.check(&format!("kafka-configs --alter {arguments}"), "IncrementalAlterConfigs", change);
    }

    let config = AlterableConfig::default().with_name(text("segment.ms")).with_value(Some(text("7000000")));
    let resource = AlterConfigsResource::default().with_resource_type(2).with_resource_name(text("t"));
    let request = AlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![config])]);
    admin.ask(|wire| wire.call(2, &request).unwrap().responses[0].error_code);
    admin.expect("AlterConfigs", r#"Changed "retention.ms" of topic "t" from "6000000" to the default."#);

    let quota = "kafka-configs --alter --user bob --client-defaults --add-config producer_byte_rate=1024";
    let change = r#"quota "producer_byte_rate" of user "bob" with the default client-id from none to 1024."#;
    admin.check(quota, "AlterClientQuotas", change);
}

fn users_and_permissions(admin: &mut Administered) {
    let scram = format!("kafka-configs --alter --user bob --add-config SCRAM-SHA-256=[password={PASSWORD}]");
    admin.check(
        &scram,
        "AlterUserScramCredentials",
        r#"Created the SCRAM-SHA-256 credential of user "bob"."#,
    );

    // In ZooKeeper mode, any broker takes these requests, and two of them forward them.
    for id in 1..=3 {
        let acl = create_acls_request::AclCreation::default()
            .with_resource_type(2)
            .with_resource_name(text("t"))
            .with_resource_pattern_type(3)
            .with_principal(text(&format!("User:reader-{id}")))
            .with_host(text("*"))
            .with_operation(3)
            .with_permission_type(3);
        // The repetition changes nothing.
        let request = CreateAclsRequest::default().with_creations(vec![acl]);
        (0..2).for_each(|_| drop(admin.wire(id).call(3, &request).unwrap()));
        let created = format!(
            r#"Created the ACL ALLOW "User:reader-{id}" from host "*" to READ on LITERAL TOPIC "t"."#
        );
        admin.expect("CreateAcls", &created);
    }
    let remove = "kafka-acls --remove --force --allow-principal User:reader-2 --operation Read --topic t";
    admin.check(remove, "DeleteAcls", r#"Deleted the ACL ALLOW "User:reader-2""#);

    let mut wire = admin.wire(2);
    let token = wire.call(3, &CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1)).unwrap();
    let named = format!(r#"delegation token "{}" of "User:ann""#, token.token_id.as_str());
    admin.expect("CreateDelegationToken", &format!("Created {named}"));
    let renewal = RenewDelegationTokenRequest::default().with_hmac(token.hmac.clone());
    wire.call(2, &renewal.with_renew_period_ms(600_000)).unwrap();
    admin.expect("RenewDelegationToken", &format!("expiry of {named} from {} to", token.expiry_timestamp_ms));
    wire.call(
        2,
        &ExpireDelegationTokenRequest::default().with_hmac(token.hmac).with_expiry_time_period_ms(-1),
    )
    .unwrap();
    admin.expect("ExpireDelegationToken", &format!("Deleted {named}"));
}

fn groups(admin: &mut Administered) {
    let reset = "kafka-consumer-groups --reset-offsets --execute --topic t:0 --group";
    admin.check(
        &format!("{reset} g --to-offset 5"),
        "OffsetCommit",
        r#"group "g" for "t-0" from none to 5."#,
    );
    admin.check(&format!("{reset} g --to-offset 7"), "OffsetCommit", r#"group "g" for "t-0" from 5 to 7."#);
    let forget = "kafka-consumer-groups --delete-offsets --group g --topic t:0";
    admin.check(forget, "OffsetDelete", r#"Deleted the offset 7 of group "g" for "t-0"."#);

    admin.tool(&format!("{reset} h --to-offset 4"));
    let deleted = r#"Deleted group "h". Deleted the offset 4 of group "h" for "t-0"."#;
    admin.check("kafka-consumer-groups --delete --group h", "DeleteGroups", deleted);

    let group = GroupId(text("static"));
    let join = JoinGroupRequest::default()
        .with_group_id(group.clone())
        .with_group_instance_id(Some(text("pod-0")))
        .with_session_timeout_ms(300_000)
        .with_rebalance_timeout_ms(300_000)
        .with_protocol_type(text("other"))
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(text("one"))]);
    admin.ask(|wire| wire.call(5, &join).unwrap().error_code);
    let member = MemberIdentity::default().with_group_instance_id(Some(text("pod-0")));
    let leave = LeaveGroupRequest::default().with_group_id(group).with_members(vec![member]);
    admin.ask(|wire| wire.call(3, &leave).unwrap().error_code);
    admin.expect("LeaveGroup", r#"Removed member "pod-0" from group "static"."#);
}

/// In ZooKeeper mode, a password cannot be set dynamically.
fn passwords(admin: &mut Administered) {
    let set = format!(
        "kafka-configs --alter --broker 1 --add-config listener.name.later.ssl.key.password={PASSWORD}"
    );
    admin.check(
        &set,
        "IncrementalAlterConfigs",
        r#"key.password" of broker "1" from the default to [hidden]."#,
    );
}

fn share_groups(admin: &mut Administered) {
    let reset = "kafka-share-groups --reset-offsets --execute --group s --topic t:0";
    admin.check(
        &format!("{reset} --to-earliest"),
        "AlterShareGroupOffsets",
        r#""s" for "t-0" from none to 2."#,
    );
    admin.check(&format!("{reset} --to-latest"), "AlterShareGroupOffsets", r#""s" for "t-0" from 2 to 10."#);
    let forget = "kafka-share-groups --delete-offsets --group s --topic t";
    admin.check(
        forget,
        "DeleteShareGroupOffsets",
        r#"Deleted the offsets of share group "s" for topic "t"."#,
    );
}

fn features_and_nodes(admin: &mut Administered) {
    let upgrade = "kafka-features upgrade --release-version 4.4";
    admin.check(upgrade, "UpdateFeatures", r#"Changed feature "metadata.version" from "#);

    let meta = fs::read_to_string(admin.cluster.node(3).data().join("meta.properties")).unwrap();
    let directory =
        meta.lines().find_map(|line| protocol::parse_base64_id(line.strip_prefix("directory.id=")?)).unwrap();
    let removal = RemoveRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_voter_id(3)
        .with_voter_directory_id(directory);
    admin.ask(|wire| wire.call(0, &removal).unwrap().error_code);
    admin.expect("RemoveRaftVoter", "Removed voter 3 from the quorum.");
    admin.ask(|wire| wire.call(0, &UnregisterControllerRequest { controller_id: 3 }).unwrap().error_code);
    admin.expect("UnregisterController", "Unregistered controller 3.");

    let port = admin.cluster.node(3).controller_port();
    let listener =
        Listener::default().with_name(text("CONTROLLER")).with_host(text("127.0.0.1")).with_port(port);
    let addition =
        AddRaftVoterRequest::default().with_cluster_id(None).with_timeout_ms(40_000).with_voter_id(3);
    let addition = addition.with_voter_directory_id(directory).with_listeners(vec![listener]);
    admin.ask(|wire| wire.call(0, &addition).unwrap().error_code);
    admin.expect("AddRaftVoter", "Added voter 3 to the quorum.");

    admin.wire(1).call(0, &UnregisterBrokerRequest::default().with_broker_id(BrokerId(3))).unwrap();
    admin.expect("UnregisterBroker", "Unregistered broker 3.");
}

fn every_api_that_changes_the_cluster_leaves_a_line(mode: Mode) {
    let mut admin = Administered::start(mode);
    let offered = admin.wire(1).call(0, &ApiVersionsRequest::default()).unwrap().api_keys;
    for part in [topics_and_records, replicas, configurations, users_and_permissions, groups] {
        part(&mut admin);
    }
    if !admin.cluster.has_zookeeper() {
        passwords(&mut admin);
        share_groups(&mut admin);
    }
    admin.check("kafka-topics --delete --topic t", "DeleteTopics", r#"Deleted topic "t" (id "#);
    if admin.cluster.has_zookeeper() {
        // In this mode, no feature can be changed.
        admin.logged.insert("UpdateFeatures".to_owned());
    } else {
        features_and_nodes(&mut admin);
    }

    let exempt = BTreeSet::from_iter(NOT_ADMINISTRATIVE.iter().flat_map(|names| names.split_whitespace()));
    let names = offered.iter().map(|api| versions::api(api.api_key).unwrap().name);
    let silent = Vec::from_iter(names.filter(|name| !exempt.contains(name) && !admin.logged.contains(*name)));
    assert_eq!(silent, [""; 0], "these APIs need a line in the change log, or a reason why not");
    assert!(!admin.lines().concat().contains(PASSWORD));
}

#[test]
fn every_api_that_changes_the_cluster_leaves_a_line_in_kraft_mode() {
    every_api_that_changes_the_cluster_leaves_a_line(Mode::KRaft(Quorum::Dynamic(3)));
}

#[test]
fn every_api_that_changes_the_cluster_leaves_a_line_in_zookeeper_mode() {
    every_api_that_changes_the_cluster_leaves_a_line(Mode::ZOOKEEPER);
}

/// The lines of the change log that contain `part`, once one contains `last`.
fn lines_with(node: &Node, part: &str, last: &str) -> Vec<String> {
    let log = until(last, || Some(node.output().text(0)).filter(|log| log.contains(last)));
    log.lines().filter(|line| line.ends_with(LOGGER) && line.contains(part)).map(str::to_owned).collect()
}

#[test]
fn a_thousand_topics_are_all_named_in_a_few_lines() {
    Need::Minikafka.require();
    let node = Node::fresh(Target::Ours, &[]);
    let topic = |n| {
        CreatableTopic::default()
            .with_name(name(&format!("t{n}")))
            .with_num_partitions(1)
            .with_replication_factor(1)
    };
    let request =
        CreateTopicsRequest::default().with_timeout_ms(60_000).with_topics((0..1_000).map(topic).collect());

    let mut wire = Wire::connect(&node.bootstrap()).unwrap();
    wire.call(7, &request.clone().with_validate_only(true)).unwrap();
    wire.call(7, &request).unwrap();
    wire.create_topic("last", 1).unwrap();

    let lines = lines_with(&node, "Created topic \"t", "Created topic \"last\"");
    assert_eq!(lines.concat().matches("Created topic").count(), 1_000);
    assert!(lines.len() <= 10, "{} lines", lines.len());
}

#[test]
fn a_change_is_logged_before_it_can_be_committed() {
    Need::Minikafka.require();
    let cluster = Cluster::start(Target::Ours, &[Role::Combined; 3], Mode::KRAFT, &[]);
    let leader = cluster.controller();
    let mut wire = cluster.wire(leader);
    wire.create_topic("t", 1).unwrap();

    (1..=3).filter(|id| *id != leader).for_each(|id| cluster.node(id).freeze());
    wire.send(4, &DeleteTopicsRequest::default().with_topic_names(vec![name("t")]).with_timeout_ms(60_000))
        .unwrap();

    // Without a majority, the controller resigns.
    let lines = lines_with(cluster.node(leader), "Deleted topic", "Not confirmed: Deleted topic");
    assert!(lines.len() == 2 && lines[0].contains("INFO Deleted topic"), "{lines:#?}");
}

#[test]
fn progress_of_a_consumer_outside_its_group_is_not_logged_but_a_rewind_is() {
    Need::Minikafka.require();
    let node = Node::fresh(Target::Ours, &[]);
    let mut wire = Wire::connect(&node.bootstrap()).unwrap();
    wire.create_topic("t", 1).unwrap();
    wire.call(0, &FindCoordinatorRequest::default().with_key(text("g"))).unwrap();

    for offset in (1..=50).chain([20]) {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = OffsetCommitRequestTopic::default().with_name(name("t")).with_partitions(vec![partition]);
        let commit =
            OffsetCommitRequest::default().with_group_id(GroupId(text("g\n\" x"))).with_topics(vec![topic]);
        until_accepted("the commit", || {
            (ErrorCode(wire.call(8, &commit).unwrap().topics[0].partitions[0].error_code), ())
        });
    }

    let lines = lines_with(&node, r#"Changed the offset of group "g\n\" x""#, "from 50 to 20");
    assert!((1..=4).contains(&lines.len()), "{lines:#?}");
}
