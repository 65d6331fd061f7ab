//! A request is authorized before the broker opens a file, compiles a pattern or creates a fetch session for it.
//!
//! Every client is `User:ANONYMOUS`. The first ACLs grant all permissions to the address of the nodes and the
//! administrator, which removes them from [`STRANGER`].

use std::net::{IpAddr, Ipv4Addr};
use std::process::Command;
use std::time::Duration;

use minikafka_tests::certificates::{Authority, STORE_PASSWORD, shown};
use minikafka_tests::cluster::{Cluster, Mode, Role, text};
use minikafka_tests::node::Target;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::wait::until_value;
use minikafka_tests::wire::{Wire, name};
use protocol::acl::{CLUSTER, Operation, PatternType, Permission, ResourceType, WILDCARD};
use protocol::messages::create_acls_request::AclCreation;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::{
    AlterConfigsRequest, BrokerId, CreateAclsRequest, FetchRequest, IncrementalAlterConfigsRequest,
    ListTransactionsRequest, alter_configs_request as legacy,
    incremental_alter_configs_request as incremental,
};
use uuid::Uuid;

const STRANGER: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
const KEY: &str = "listener.name.tls.ssl.keystore.location";

minikafka_tests::in_both_modes!(
    #[ignore = "needs openssl"]
    keystore_files_are_opened_only_for_authorized_clients
);

fn allow(kind: ResourceType, name: &str, host: &str) -> AclCreation {
    AclCreation::default()
        .with_resource_type(kind.code())
        .with_resource_name(text(name))
        .with_resource_pattern_type(PatternType::Literal.code())
        .with_principal(text("User:ANONYMOUS"))
        .with_host(text(host))
        .with_operation(Operation::All.code())
        .with_permission_type(Permission::Allow.code())
}

/// One node with a listener `TLS`, and the connections of its administrator and of a client that may use only the topic `own`.
fn guarded(mode: Mode, authority: &Authority) -> (Cluster, Wire, Wire) {
    let class = match mode {
        Mode::KRaft(_) => "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        Mode::ZooKeeper(_) => "kafka.security.authorizer.AclAuthorizer",
    };
    let store = shown(&authority.issue("broker").store);
    let extra = [
        ("authorizer.class.name", class),
        ("allow.everyone.if.no.acl.found", "true"),
        ("ssl.keystore.location", &store),
        ("ssl.keystore.password", STORE_PASSWORD),
    ];
    let mut cluster = Cluster::prepared(&[Target::from_env()], &[Role::Combined], mode, &extra);
    let node = cluster.node(1);
    let both = format!("PLAINTEXT://{},TLS://127.0.0.1:{}", node.bootstrap(), free_port());
    let controller = format!(",CONTROLLER://127.0.0.1:{}", node.controller_port());
    node.set("listeners", Some(&format!("{both}{}", if cluster.has_zookeeper() { "" } else { &controller })));
    node.set("listener.security.protocol.map", Some("PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,TLS:SSL"));
    cluster.format();
    cluster.start_all();
    let mut admin = cluster.wire(1);
    for topic in ["own", "other"] {
        assert_eq!(admin.create_topic(topic, 1).expect("an answer").code(), 0);
    }
    let acls = vec![
        allow(ResourceType::Topic, "own", &STRANGER.to_string()),
        allow(ResourceType::Topic, WILDCARD, "127.0.0.1"),
        allow(ResourceType::TransactionalId, WILDCARD, "127.0.0.1"),
        allow(ResourceType::Cluster, CLUSTER, "127.0.0.1"),
    ];
    let created = admin.call(3, &CreateAclsRequest::default().with_creations(acls)).expect("an answer");
    assert!(created.results.iter().all(|result| result.error_code == 0), "{created:?}");
    let mut stranger = Wire::connect_from(&cluster.node(1).bootstrap(), STRANGER).expect("a connection");
    until_value("the ACLs take effect", || set_store(&mut stranger, &store)[0].0, |code| *code == 31);
    (cluster, admin, stranger)
}

/// The errors of IncrementalAlterConfigs and of AlterConfigs, if they only check this key store.
fn set_store(wire: &mut Wire, path: &str) -> [(i16, String); 2] {
    let config = incremental::AlterableConfig::default().with_name(text(KEY)).with_value(Some(text(path)));
    let broker =
        incremental::AlterConfigsResource::default().with_resource_type(4).with_resource_name(text("1"));
    let request =
        IncrementalAlterConfigsRequest::default().with_resources(vec![broker.with_configs(vec![config])]);
    let new = wire.call(1, &request.with_validate_only(true)).expect("an answer").responses.remove(0);
    let config = legacy::AlterableConfig::default().with_name(text(KEY)).with_value(Some(text(path)));
    let broker = legacy::AlterConfigsResource::default().with_resource_type(4).with_resource_name(text("1"));
    let request = AlterConfigsRequest::default().with_resources(vec![broker.with_configs(vec![config])]);
    let old = wire.call(2, &request.with_validate_only(true)).expect("an answer").responses.remove(0);
    [(new.error_code, new.error_message), (old.error_code, old.error_message)]
        .map(|(code, message)| (code, message.unwrap_or_default().to_string()))
}

fn keystore_files_are_opened_only_for_authorized_clients(mode: Mode) {
    let authority = Authority::new();
    let (_cluster, mut admin, mut stranger) = guarded(mode, &authority);
    let path = |file: &str| shown(&authority.certificate().with_file_name(file));
    std::fs::File::create(path("large")).and_then(|file| file.set_len(64 << 20)).expect("a sparse file");
    assert!(Command::new("mkfifo").arg(path("pipe")).status().expect("mkfifo runs").success());
    admin.set_limit(Duration::from_secs(30)).expect("a limit");
    for (file, reason) in
        [("missing", "No such file"), ("large", "larger than 8 MiB"), ("pipe", "not a regular file")]
    {
        for (code, message) in set_store(&mut stranger, &path(file)) {
            assert!(code == 31 && !message.contains(file), "{file}: {code}: {message}");
        }
        for (code, message) in set_store(&mut admin, &path(file)) {
            assert!(code == 42 && message.contains(reason), "{file}: {code}: {message}");
        }
    }
}

#[test]
#[ignore = "needs openssl"]
fn authorization_is_checked_before_creating_a_fetch_session_or_compiling_a_regex() {
    let (_cluster, mut admin, mut stranger) = guarded(Mode::KRAFT, &Authority::new());
    let topic = |topic: &str| {
        FetchTopic::default().with_topic(name(topic)).with_partitions(vec![FetchPartition::default()])
    };
    let mut fetch = |version, (id, epoch), topics: Vec<FetchTopic>| {
        let request = FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_session_id(id)
            .with_session_epoch(epoch);
        let answer = stranger.call(version, &request.with_topics(topics)).expect("an answer");
        let codes =
            answer.responses.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
        (answer.session_id, once_sorted(codes.chain([answer.error_code])))
    };
    assert_eq!(fetch(12, (0, 0), vec![topic("own"), topic("other")]), (0, vec![0, 29]));
    assert_eq!(fetch(13, (0, 0), vec![topic("").with_topic_id(Uuid::from_u128(7))]), (0, vec![0, 100]));
    let (id, _) = fetch(12, (0, 0), vec![topic("own")]);
    assert_eq!((id != 0, fetch(12, (id, 1), vec![])), (true, (id, vec![0])));
    assert_eq!(fetch(12, (id, 2), vec![topic("other")]), (0, vec![0, 29]), "the session ends");
    assert_eq!(fetch(12, (id, 3), vec![]), (0, vec![70]));

    let broken = ListTransactionsRequest::default().with_transactional_id_pattern(Some(text("(")));
    assert_eq!(admin.call(2, &broken).expect("an answer").error_code, 128);
    assert_eq!(
        stranger.call(2, &broken).expect("an answer").error_code,
        0,
        "nobody has looked at the pattern"
    );
}

fn once_sorted(codes: impl Iterator<Item = i16>) -> Vec<i16> {
    codes.collect::<std::collections::BTreeSet<_>>().into_iter().collect()
}
